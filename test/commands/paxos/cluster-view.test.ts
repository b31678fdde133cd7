/** Merging the status reports of several nodes into one cluster view, and printing the view. */
import * as assert from "uvu/assert";
import { present } from "../../../src/base/assert.ts";
import { viewCluster } from "../../../src/commands/paxos/cluster-view.ts";
import { unawareOfVoter } from "../../../src/cli/admin/member-text.ts";
import { cannotServe, settledView } from "../../../src/cli/admin/status.ts";
import { ranges, table } from "../../../src/cli/output/columns.ts";
import { statusJson, statusText } from "../../../src/cli/admin/status-text.ts";
import type { GroupStatus, NodeStatus } from "../../../src/admin/status.ts";
import { suite } from "../../support/suite.ts";

/** Returns the status that `node` reports for a three-node group led by node 1. */
function group(node: number, changes: Partial<GroupStatus> = {}): GroupStatus {
  const leads = node === 1;
  return {
    group: 0,
    role: leads ? "leader" : "follower",
    leader: 1,
    ballot: "7.1",
    chosenIndex: leads ? 100 : 98,
    appliedIndex: leads ? 100 : 98,
    leaseMs: leads ? 550 : 0,
    logBytes: 4_000,
    featureLevel: 5,
    refusesWrites: false,
    members: [1, 2, 3].map((member) => ({
      node: member,
      voter: true,
      chosenIndex: leads ? 100 - member : member === node ? 98 : -1,
    })),
    ...changes,
  };
}

function said(node: number, groups: readonly GroupStatus[] = [group(node)]): NodeStatus {
  return {
    node,
    cluster: "blue",
    version: "0.2.0",
    clients: { host: "", ports: new Map([["plain", 6379]]) },
    uptimeMs: 5_000,
    diskFailure: "",
    rescuesDefaultUser: false,
    options: [],
    nodes: [1, 2, 3].map((member) => ({
      node: member,
      address: `10.0.0.${member}:16379`,
      connected: true,
      voter: true,
      featureLevel: 5,
    })),
    groups,
  };
}

function member(node: number, voter = true): GroupStatus["members"][number] {
  return { node, voter, chosenIndex: 98 };
}

suite("cli/cluster-view", (test) => {
  test("the status shows the Sentinel master only if a node has a Sentinel port", () => {
    const shown = (...masters: readonly number[]): string | undefined => {
      const others = masters.map((sentinelMaster, at) => ({ ...said(at + 2), sentinelMaster }));
      return /Sentinel master: (.*)/.exec(statusText(viewCluster(said(1), others)))?.[1];
    };
    assert.equal([shown(), shown(0, 0), shown(0, 3)], [undefined, "none", "node 3"]);
  });

  test("adding a node waits for the working members that still count it as a learner", () => {
    const unaware = (...others: NodeStatus[]): number[] => {
      const view = viewCluster(said(1), others);
      return unawareOfVoter({ view, statuses: [said(1), ...others], draining: [] }, 3);
    };
    const outdated = (node: number): NodeStatus =>
      said(node, [group(node, { members: [member(1), member(2), member(3, false)] })]);
    assert.equal(unaware(outdated(2), outdated(3)), [2, 3]);
    assert.equal(unaware(said(2), said(3)), []);
    assert.equal(unaware(said(3)), []);
    assert.equal(unaware({ ...outdated(2), diskFailure: "ENOSPC" }, said(3)), []);
  });

  test("differing options are a warning, not a problem", () => {
    const [asked, ...others] = [1, 2, 3].map((node) => ({
      ...said(node),
      options: [{ name: "nx-wait", value: node === 3 ? "50ms" : "0ms" }],
    }));
    const view = viewCluster(present(asked, "node 1 has replied"), others);
    assert.equal(view.problems, []);
    assert.match(statusText(view), "! warning: --nx-wait is 0ms on nodes 1, 2 and 50ms on node 3;");
  });

  test("the status is read again during a leadership transfer, but not without a majority", async () => {
    const deposed = said(1, [group(1, { role: "follower", leader: 0, leaseMs: 0 })]);
    const unconfirmed = said(1, [group(1, { leaseMs: 0 })]);
    const views = [
      ...[deposed, unconfirmed, said(1)].map((one) => viewCluster(one, [said(2), said(3)])),
      viewCluster(deposed, []),
    ];
    const ask = () => Promise.resolve(present(views.shift(), "a view is left"));

    assert.equal((await settledView(ask)).problems, []);
    assert.is((await settledView(ask)).groups[0]?.leader, 0);
  });

  test("lag and lease come from the leader, unless a member reports newer progress itself", () => {
    const view = viewCluster(said(2), [said(1), said(3)]);

    assert.equal(view.problems, []);
    assert.equal(view.groups, [
      {
        group: 0,
        leader: 1,
        ballot: "7.1",
        chosenSlot: 100,
        appliedSlot: 100,
        leaseMs: 550,
        refusesWrites: false,
        members: [
          { node: 1, voter: true, chosenSlot: 100, behind: 0 },
          { node: 2, voter: true, chosenSlot: 98, behind: 2 },
          { node: 3, voter: true, chosenSlot: 98, behind: 2 },
        ],
      },
    ]);
    assert.equal(
      view.nodes.map(({ node, state, leads }) => ({ node, state, leads })),
      [
        { node: 1, state: "up", leads: [0] },
        { node: 2, state: "up", leads: [] },
        { node: 3, state: "up", leads: [] },
      ],
    );
  });

  test("a certificate that is about to expire is a warning, and a valid one is not", () => {
    const certificate = {
      subject: "CN=two",
      validFromMs: 0,
      validToMs: 1,
      remainingMs: 300_000_000,
    };
    const certificates = [
      { ...certificate, kind: "client", state: "valid" },
      { ...certificate, kind: "peer", state: "expiring" },
    ] as const;
    const view = viewCluster(said(1), [{ ...said(2), certificates }, said(3)]);

    assert.equal(view.nodes[1]?.certificates, certificates);
    assert.equal(view.warnings, [
      'node 2: the certificate "CN=two" in --peer-tls-cert expires within 4 days; renew the file',
    ]);
  });

  test("a voter that lacks hundreds of log entries is reported as catching up", () => {
    const members = [1, 2, 3].map((node) => ({
      node,
      voter: true,
      chosenIndex: node === 3 ? 1_500 : 1_990,
    }));
    const leader = group(1, { chosenIndex: 2_000, appliedIndex: 2_000, members });
    const others = [2, 3].map((node) =>
      said(node, [group(node, { chosenIndex: node === 3 ? 1_500 : 1_990 })]),
    );

    const { problems } = viewCluster(said(1, [leader]), others);

    assert.equal(problems, ["node 3 is still catching up in 1 group, by up to 500 log entries"]);
  });

  test("failing disks and groups that reject writes are reported", () => {
    const full = { diskFailure: "no space left on device" };
    const others = [{ ...said(2), ...full }, said(3)];
    const one = "the disk of node 2 does not accept writes (no space left on device)";
    assert.equal(viewCluster(said(1), others).problems, [one]);

    const refusing = said(1, [group(1, { refusesWrites: true })]);
    const most = viewCluster({ ...refusing, ...full }, others);
    assert.equal(most.problems, [
      "the disk of node 1 does not accept writes (no space left on device)",
      one,
      "group 0 has too few working disks: writes are rejected",
    ]);
    assert.match(statusText(most), /\n! the disk of node 1 does not accept writes /);
  });

  test("the reported fault tolerance counts only voters that are up, caught up and able to write", () => {
    const failures = (...others: NodeStatus[]): number =>
      viewCluster(said(1), others).tolerance.failures;
    const far = group(1, { chosenIndex: 2_000, members: [member(1), member(2), member(3)] });

    assert.is(failures(said(2), said(3)), 1);
    assert.is(failures(said(2)), 0);
    assert.is(failures(said(2), { ...said(3), diskFailure: "full" }), 0);
    assert.is(viewCluster(said(1, [far]), [said(2), said(3)]).tolerance.failures, 0);
    assert.match(
      statusText(viewCluster(said(1), [said(2)])),
      "further node failures tolerated: 0 (weakest: group 0, with 2 of 3 voters working)\n",
    );
  });

  test("status names the least fault-tolerant group, and says what to do about a lost group", () => {
    const viewWith = (...up: number[]): ReturnType<typeof viewCluster> => {
      const nodes = [1, 2, 3, 4, 5].map((node) => ({ ...present(said(1).nodes[0], "node"), node }));
      const groups = [
        [1, 2, 3],
        [3, 4, 5],
      ].map((hosts, id) =>
        group(2, { group: id, leader: 0, hosts, members: hosts.map((node) => member(node)) }),
      );
      const [asked, ...others] = up.map((node) => ({ ...said(node, groups), nodes }));
      return viewCluster(present(asked, "a node is up"), others);
    };
    const counts = { failures: 0, weakestGroup: 1, voters: 3 };

    assert.equal(viewWith(1, 2, 3, 4).tolerance, { ...counts, workingVoters: 2, lostGroups: [] });
    assert.equal(viewWith(1, 2, 3).tolerance, { ...counts, workingVoters: 1, lostGroups: [1] });
    assert.is(
      viewWith(1, 2, 3).problems.at(-1),
      "group 1 has lost its majority: restart or reconnect nodes 4, 5. Only if the majority is lost for good, run paxlock abandon 1",
    );
    const { problems, tolerance } = viewWith(1, 4);
    assert.equal(tolerance.lostGroups, [0, 1]);
    assert.match(problems.join(), /group 0 has lost .* nodes 2, 3\. .* paxlock restore/);
    assert.not.match(problems.join(), "abandon");
  });

  test("a node can serve while its groups have leaders and take writes", () => {
    const refuses = { refusesWrites: true };
    assert.is(cannotServe(said(2)), null);
    assert.is(cannotServe({ ...said(2), diskFailure: "full" }), null);
    assert.match(
      cannotServe(said(2, [group(2, { leader: 0 })])) ?? "",
      /cannot reach a leader of group 0:/,
    );
    assert.is(
      cannotServe({ ...said(2, [group(2, refuses)]), diskFailure: "full" }),
      "node 2 rejects writes to group 0: too few disks accept writes (this node's disk: full)",
    );
  });

  test("a silent node is reported as down, together with the groups that it leads", () => {
    const { problems, groups } = viewCluster(said(2), [said(3)]);

    assert.equal(problems, [
      "node 1 (10.0.0.1:16379) is down or cut off",
      "group 0 is led by node 1, which does not reply",
    ]);
    assert.is(groups[0]?.leaseMs, null);
  });

  test("the report with the highest ballot determines the leader", () => {
    const old = group(1);
    const newer = group(3, { role: "leader", leader: 3, ballot: "10.3", leaseMs: 600 });
    const view = viewCluster(said(1, [old]), [said(2), said(3, [newer])]);

    assert.is(view.groups[0]?.leader, 3);
    assert.is(view.groups[0]?.ballot, "10.3");
    assert.equal(view.problems, []);
  });

  test("a group has no leader if the supposed leader reports that it is a follower", () => {
    const gone = group(1, { role: "follower", leader: 0, leaseMs: 0 });
    const { groups, problems } = viewCluster(said(2), [said(1, [gone]), said(3)]);

    assert.is(groups[0]?.leader, 0);
    assert.equal(problems, ["group 0 has no leader"]);
  });

  test("a leader that no majority confirms is a problem, unless it is the only voter", () => {
    const without = said(1, [group(1, { leaseMs: 0 })]);
    assert.equal(viewCluster(without, [said(2), said(3)]).problems, [
      "group 0: node 1 is the leader, but cannot reach a majority",
    ]);

    const members = [{ node: 1, voter: true, chosenIndex: 100 }];
    const alone = said(1, [group(1, { leaseMs: 0, members })]);
    const nodes = [{ node: 1, address: "", connected: true, voter: true, featureLevel: 5 }];
    assert.equal(viewCluster({ ...alone, nodes }, []).problems, []);
  });

  test("the tables show every field, including a learner's progress", () => {
    const learner = {
      node: 4,
      address: "10.0.0.4:16379",
      connected: true,
      voter: false,
      featureLevel: 5,
    };
    const first = said(1, [
      group(1, {
        members: [
          ...group(1).members.slice(0, 2),
          { node: 3, voter: true, chosenIndex: -1 },
          { node: 4, voter: false, chosenIndex: 25 },
        ],
      }),
    ]);
    const text = statusText(viewCluster({ ...first, nodes: [...first.nodes, learner] }, [said(2)]));

    assert.is(
      text,
      [
        "cluster blue, as seen from node 1",
        "",
        "  node  peer address    state      votes    leads    version  feature level",
        "  1     10.0.0.1:16379  up, asked  yes      group 0  0.2.0    5",
        "  2     10.0.0.2:16379  up         yes      none     0.2.0    5",
        "  3     10.0.0.3:16379  down       yes      none     -        5",
        "  4     10.0.0.4:16379  down       not yet  none     -        5",
        "",
        "  further node failures tolerated: 0 (weakest: group 0, with 2 of 3 voters working)",
        "  feature level in use: 5",
        "",
        "  group  leader  ballot  chosen  applied  lease   behind",
        "  0      1       7.1     100     100      550 ms  n2 2, n3 ?, n4 catching up, 25 of 100 (25 %)",
        "",
        "~ under way: node 4 is catching up in group 0",
        "! node 3 (10.0.0.3:16379) is down or cut off",
        "! node 4 (10.0.0.4:16379) is down or cut off",
        "",
      ].join("\n"),
    );
  });

  test("a mixed-version cluster is reported, with the old nodes' feature level taken from a newer peer", () => {
    const withLevels = (status: NodeStatus, levels: readonly number[]): NodeStatus => ({
      ...status,
      nodes: status.nodes.map((each, index) => ({ ...each, featureLevel: levels[index] ?? 0 })),
    });
    const old = (node: number): NodeStatus =>
      withLevels({ ...said(node, [group(node, { featureLevel: 0 })]), version: "0.1.0" }, []);
    const upgraded = withLevels(said(2, [group(2, { featureLevel: 4 })]), [4, 5, 4]);

    const view = viewCluster(old(1), [upgraded, old(3)]);

    assert.equal([view.mixed, view.featureLevel, view.problems], [true, 4, []]);
    assert.match(
      statusText(view),
      "\n~ mixed cluster: 0.1.0 (feature level 4) on nodes 1, 3; 0.2.0 (feature level 5) on node 2. New features stay off",
    );
    const patched = viewCluster(old(1), [withLevels(upgraded, [4, 4, 4]), old(3)]);
    assert.match(statusText(patched), "0.2.0 (feature level 4) on node 2.\n");
    const before = viewCluster(old(1), [old(2), old(3)]);
    assert.equal(
      [before.mixed, before.featureLevel, before.nodes[0]?.featureLevel],
      [false, null, null],
    );
    assert.is(viewCluster(said(1), [said(2)]).mixed, false, "a node that is down has no version");
  });

  test("changes of members are under way until every group has them", () => {
    const others = group(1, { group: 1, members: [2, 3, 4].map((node) => member(node)) });
    const [three, four] = [said(1, [group(1), others]), said(4)];

    assert.equal(viewCluster(three, [said(2), said(3), four]).changes, [
      "node 1 is waiting to join group 1",
      "node 4 is leaving group 1",
    ]);
    const learning = group(1, { members: [member(1), member(2, false), member(3)] });
    const all = [0, 1, 2].map((id) => ({ ...learning, group: id }));
    assert.equal(viewCluster(said(1, all), [said(2), said(3)]).changes, [
      "node 2 is catching up in groups 0, 1, 2",
    ]);
    assert.equal(viewCluster(said(1), [said(2), said(3)]).changes, []);
  });

  test("the JSON output is the complete view on one line", () => {
    const view = viewCluster(said(2), [said(1), said(3)]);

    const text = statusJson(view);

    assert.is(text.indexOf("\n"), text.length - 1);
    assert.equal(JSON.parse(text), view);
  });

  test("consecutive numbers are merged into ranges, and columns fit their contents", () => {
    assert.is(ranges([0, 1, 2, 5, 7, 8]), "0-2, 5, 7-8");
    assert.is(ranges([]), "");
    assert.equal(table(["a", "b"], [["long", "x"]]), ["  a     b", "  long  x"]);
  });
});
