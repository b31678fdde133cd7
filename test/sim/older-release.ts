/** Some initial members run an older release until they are upgraded, so that both kinds of forwarding are mixed. */
import type { NodeCore } from "../../src/core/node-core.ts";
import { FEATURES } from "../../src/machine/feature-level.ts";
import { decodePeerBody } from "../../src/wire/peer-codec.ts";
import { batchLength } from "../../src/wire/peer-messages.ts";
import { Violation } from "./checkers/checker.ts";

/** Every simulated workload must work at this feature level. */
export const OLDER_LEVEL = FEATURES.forwardBatches - 1;

/** Fails the run if the node receives a message that its release could not decode. */
export function rejectNewerMessages(core: NodeCore): void {
  const received = core.received.bind(core);
  core.received = (from, body) => {
    const messages = decodePeerBody(body);
    if (typeof messages !== "string" && messages.some((message) => batchLength(message) > 1))
      throw new Violation(
        "older nodes can decode every message",
        `node ${from} sent a batch to older node ${core.self}`,
      );
    received(from, body);
  };
}
