/** The released texts of administrative errors, and their meaning for a caller. */
import * as assert from "uvu/assert";
import * as errors from "../../src/admin/errors.ts";
import type { ErrorReply } from "../../src/base/reply.ts";
import { suite } from "../support/suite.ts";

// prettier-ignore
const RELEASED: readonly (readonly [ErrorReply, string])[] = [
  [errors.NO_MEMBER, "CLUSTERDOWN this node is not a member of the cluster: it is waiting for PAXOS.ADDNODE or was removed; use another node"],
  [errors.ASK_ANOTHER, "CLUSTERDOWN another node leads that group by now; nothing was changed, retry"],
  [errors.TOO_MANY_ADMIN_REQUESTS, "TRYAGAIN too many PAXOS commands are waiting; retry in a moment"],
  [errors.NO_LEADER_FOR_CHANGE, "CLUSTERDOWN the group that decides this change has no leader; nothing was changed, retry"],
  [errors.cannotBackUp(7, "X"), "TRYAGAIN group 7 cannot be backed up: X"],
  [errors.BACKUP_SLOTS_MOVING, "TRYAGAIN hash slots are in transit between groups"],
  [errors.BACKUP_SNAPSHOT_CLOSED, "TRYAGAIN the snapshot is closed: its node has restarted, it was not read for five minutes, or too many backups are running"],
  [errors.freezeNotLengthened(7), "TRYAGAIN group 7 has not accepted the longer hold; repeat the command when it has a leader or has been abandoned"],
  [errors.mustNotStop("X"), "TRYAGAIN X"],
  [errors.splitNotReady("X"), "TRYAGAIN the split must wait: X"],
  [errors.releaseUnknown("X", 4), "TRYAGAIN X needs the release of node 4, which cannot be reached; start that node or remove it first"],
  [errors.CHANGE_UNFINISHED, "UNKNOWN the change has started but is not in effect yet; check PAXOS.STATUS"],
  [errors.stillDraining("4"), "UNKNOWN node 4 is still being drained and will be removed afterwards; keep it running, and repeat the command to wait or see PAXOS.BALANCE"],
  [errors.NO_PLACEMENT, "ERR balancing needs placement; turn it on with PAXOS.REPLICAS 3"],
  [errors.notAMember(4), "ERR node 4 is no member; PAXOS.STATUS names them"],
  [errors.linkBroke(4), "ERR the link to node 4 broke before it replied; retry"],
  [errors.noAnswerInTime(4), "ERR node 4 did not reply in time"],
  [errors.SPLIT_NEEDS_PLACEMENT, "ERR a split needs placement; turn it on with PAXOS.REPLICAS 3"],
  [errors.NO_SPLIT, "ERR no split is in progress"],
  [errors.SPLIT_IS_COMMITTED, "ERR the split has passed the point of no return and cannot be cancelled"],
  [errors.otherSplit("X"), "ERR another split is in progress, of X; complete it or cancel it first"],
  [errors.releaseTooOld("X", 4, 7), "ERR X needs feature level 7, which the release of node 4 does not support; upgrade all nodes first"],
  [errors.unknownZone(["a", "b"]), "ERR no known node is in such a zone; the zones are a, b"],
];

// prettier-ignore
const MEANINGS: readonly (readonly [errors.ErrorKind, errors.Retry, string])[] = [
  ["group-lost", "elsewhere", "TRYAGAIN group 2 cannot be backed up: node 1 gets no reply from a leader"],
  ["try-again", "elsewhere", "TRYAGAIN group 0 cannot be backed up: node 1 gets no reply from a leader"],
  ["no-data", "elsewhere", errors.NO_DATA.text],
  ["cluster-down", "elsewhere", errors.NO_LEADER_FOR_CHANGE.text],
  ["unknown-outcome", "elsewhere", errors.CHANGE_UNFINISHED.text],
  ["loading", "later", "LOADING the data set is being loaded"],
  ["disk-failure", "never", "MISCONF the disk does not accept writes"],
  ["no-permission", "never", "NOAUTH Authentication required."],
  ["login-failed", "never", "WRONGPASS invalid username-password pair or user is disabled."],
  ["unknown-command", "never", "ERR unknown command 'PAXOS.BACKUP', with args beginning with: "],
  ["unknown-command", "never", "ERR this version knows no command 'paxos.remove-several'"],
  ["rejected", "never", "ERR wrong number of arguments for 'paxos.removenode' command"],
  ["rejected", "never", "ERR syntax error"],
  ["not-a-node-id", "never", "ERR a node id is a whole number from 1 to 255, not 'has no leader'"],
  ["rate-limited", "later", "QUOTA tenant a sends more than 5 requests a second, its limit RATE; come back in 20 ms"],
  ["rejected", "never", "ERR TRYAGAIN is not a tenant"],
];

suite("admin/errors", (test) => {
  test("errors keep their released texts", () => {
    for (const [error, text] of RELEASED) assert.is(error.text, text);
  });

  test("without a known phrase, the error code decides whether to retry", () => {
    for (const [error, text] of RELEASED) {
      assert.is(
        errors.classify(error).retry,
        text.startsWith("ERR ") ? "never" : "elsewhere",
        text,
      );
    }
  });

  test("an error is classified by its text alone", () => {
    for (const [kind, retry, text] of MEANINGS) {
      assert.equal(errors.classify({ text }), { kind, retry }, text);
    }
  });
});
