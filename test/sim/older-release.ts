/** Some initial members run the previous release until they are upgraded. */
import type { NodeCore } from "../../src/core/node-core.ts";
import { LEAST_FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { levelOf } from "../../src/machine/operations/table.ts";
import { decodePeerBody } from "../../src/wire/peer-codec.ts";
import { Violation } from "./checkers/checker.ts";

/** Every simulated workload must work at this feature level. */
export const OLDER_LEVEL = LEAST_FEATURE_LEVEL;

/** Fails the run if the node receives an operation that its release could not decode. */
export function rejectNewerMessages(core: NodeCore): void {
  const received = core.received.bind(core);
  core.received = (from, body) => {
    const messages = decodePeerBody(body);
    for (const message of typeof messages === "string" ? [] : messages) {
      if (message.kind !== "forward") continue;
      const newer = message.requests.find(({ operation }) => levelOf(operation) > OLDER_LEVEL);
      if (newer === undefined) continue;
      throw new Violation(
        "older nodes can decode every message",
        `node ${from} sent ${newer.operation.kind} to older node ${core.self}`,
      );
    }
    received(from, body);
  };
}
