/** PAXOS.UPGRADE. Its workflow is in `cluster/feature-levels.ts`. */
import { isError } from "../../base/reply.ts";
import { FEATURES } from "../../machine/feature-level.ts";
import { isWord } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import { token } from "../spec.ts";
import { adminCommand, RETRY } from "./definition.ts";

export const upgradeSpec = adminCommand({
  name: "paxos.upgrade",
  arity: -1,
  onMove: "tied",
  summary:
    "Confirms an upgrade that --hold-feature-level holds back, and raises all groups to the new feature level. This cannot be undone",
  complexity: "O(N) in the number of groups",
  since: "0.5.0",
  level: FEATURES.upgradeCommand,
  arguments: [token("CONFIRM")],
  parse: ([, word = "", ...rest]) =>
    isWord(word, "confirm") && rest.length === 0 ? null : errors.UPGRADE_USAGE,
  isAudited: () => true,
  run: ({ workflows }) => workflows.confirmUpgrade(),
  // The client may use a new feature at once, so its node must have applied PAXOS.UPGRADE CONFIRM too.
  afterForwarding: (reply) => (isError(reply) ? reply : RETRY),
});
