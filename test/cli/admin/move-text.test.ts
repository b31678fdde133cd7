/** Formatting of moves and of each group's slots, and the options of `paxlock move`. */
import * as assert from "uvu/assert";
import type { GroupSlots, MoveProgress } from "../../../src/cli/admin/layout.ts";
import { orderOf } from "../../../src/cli/admin/move.ts";
import { moveText } from "../../../src/cli/admin/move-text.ts";
import { statusText } from "../../../src/cli/admin/status-text.ts";
import type { ClusterView, ViewGroup } from "../../../src/commands/paxos/cluster-view.ts";
import { suite } from "../../support/suite.ts";
import { valueOrUsageError } from "../usage-error.ts";

const MOVE: MoveProgress = {
  ...{ id: 3, subject: "slots 0-8191", from: [1], to: 2, state: "moving", slots: 8192 },
  ...{ arrived: 3072, elapsedMs: 3500, longestPauseMs: 22, reason: "" },
};

function viewOf(groups: number): ClusterView {
  const group = (_: unknown, id: number): ViewGroup => ({
    ...{ group: id, leader: 1, ballot: "1.1", chosenSlot: 5, appliedSlot: 5 },
    ...{ leaseMs: 0, refusesWrites: false, members: [] },
  });
  const rest = { cluster: "c", asked: 1, nodes: [], changes: [], warnings: [], problems: [] };
  return {
    ...rest,
    featureLevel: null,
    mixed: false,
    tolerance: { failures: 0, weakestGroup: 0, workingVoters: 1, voters: 1, lostGroups: [] },
    groups: Array.from({ length: groups }, group),
  };
}

function slotsOf(
  group: number,
  state: GroupSlots["state"],
  more: Partial<GroupSlots> = {},
): GroupSlots {
  return { group, state, slots: 0, ranges: [], tenantSlots: {}, ...more };
}

suite("cli/move-text", (test) => {
  test("the status shows the balancer's work, its reasons and its warnings", () => {
    const actions = [{ ageMs: 180_000, action: "open group 2", reason: "node 4 is idle" }];
    const balance = {
      state: "working" as const,
      detail: "draining node 3",
      desiredNodes: 6,
      actions,
    };
    const layout = { groups: [], moves: [], balance: { ...balance, warnings: ["use hash tags"] } };
    const text = statusText(viewOf(1), layout);

    assert.match(text, "balancer: working; the load needs 6 nodes");
    assert.match(text, "3 min ago: open group 2 (node 4 is idle)");
    assert.match(text, "~ under way: balancer: draining node 3\n! warning: use hash tags");
  });

  test("a move is one line in each of its states", () => {
    const cases: readonly (readonly [Partial<MoveProgress>, string])[] = [
      [{}, "moving 8,192 slots from group 1 to 2: 37 %, 6 s left, longest pause 22 ms"],
      [
        { arrived: 0, longestPauseMs: 0, from: [0, 1] },
        "moving 8,192 slots from groups 0, 1 to 2: 0 %",
      ],
      [
        { to: null, longestPauseMs: 0 },
        "moving 8,192 slots evenly over the groups: 37 %, 6 s left",
      ],
      [
        { state: "done", from: [], slots: 1 },
        "moved 1 slot to group 2 in 3.5 s, longest pause 22 ms",
      ],
      [
        { state: "cancelled", from: [], longestPauseMs: 0 },
        "cancelled with 3,072 of 8,192 slots moved to group 2",
      ],
    ];
    for (const [changes, text] of cases) {
      assert.is(moveText({ ...MOVE, ...changes }), `${text} (move 3: slots 0-8191)`);
    }
    assert.match(moveText({ ...MOVE, state: "failed", reason: "no room" }), /^failed .*; no room$/);
  });

  test("status shows slots, separately placed tenants, groups being created or emptied, and unfinished moves", () => {
    const ranges = [0, 2, 4, 6].map((slot) => [slot, slot] as const);
    const groups = [
      slotsOf(0, "serving", {
        slots: 8192,
        ranges: [[0, 8191]],
        tenantSlots: { a: 8192, b: 16_384 },
      }),
      slotsOf(1, "emptying", { slots: 4, ranges }),
      slotsOf(2, "founding"),
    ];
    const text = statusText(viewOf(2), {
      groups,
      moves: [MOVE, { ...MOVE, id: 2, state: "done" }],
    });

    assert.match(text, /^ {2}0 .* serving +8,192 \(0-8191\); tenant b 16,384$/m);
    assert.match(text, /^ {2}1 .* emptying +4 \(4 ranges\)$/m);
    assert.equal(text.match(/(?<=^~ under way: ).*/gm), [
      "group 2 is being created",
      "group 1 is being emptied",
      moveText(MOVE),
    ]);
  });

  test("status works if the node reports no slot layout", () => {
    assert.match(statusText(viewOf(1), null), / lease {2}behind\n/);
    assert.match(statusText(viewOf(1), { groups: [], moves: [] }), /^ {2}0 .* - +-$/m);
  });

  test("options are converted to PAXOS.MOVE arguments, or rejected with the cause", () => {
    const order = (options: Record<string, string>): unknown =>
      valueOrUsageError(() => orderOf(new Map(Object.entries(options))));

    assert.equal(order({ to: "2", slots: "0-9,20", key: "é,", tenant: "t" }), {
      kind: "begin",
      words: ["KEY", "\xc3\xa9,", "SLOTS", "0-9", "SLOTS", "20", "TENANT", "t", "TO", "2"],
    });
    assert.equal(order({ cancel: "4", json: "" }), { kind: "cancel", id: 4 });
    assert.match(String(order({})), "specify what to move");
    assert.match(String(order({ to: "1" })), "specify what to move");
    assert.match(String(order({ key: "k", to: "1024" })), "from 0 to 1023");
    assert.match(String(order({ follow: "0" })), "--follow");
    assert.is(order({ cancel: "4", key: "k" }), "--cancel cannot be used with --key");
  });
});
