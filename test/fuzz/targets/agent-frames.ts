/** The frames that a node receives on a link, including the states and commands of its streams. */
import type { AgentFrame } from "../../../src/agent/frames.ts";
import { OPEN, TestLink } from "../../server/streams/test-node.ts";
import { FuzzedCluster, TENANT_LOGIN } from "../cluster.ts";
import { chunksOf, sampleOf } from "../frames.ts";
import type { FuzzTarget } from "../target.ts";
import { textOf } from "../target.ts";

export { words } from "./command.ts";

/** The link also asserts that an agent can decode the node's frames. */
export const fuzz: FuzzTarget["fuzz"] = (input) => {
  FuzzedCluster.run(textOf(input), ({ node }) => {
    const link = new TestLink(node);
    for (const chunk of chunksOf(input)) link.write(chunk, 3);
    node.pass(20);
    node.frontEnd.process.post(0, () => link.socket.destroy());
    node.pass(10);
  });
};

const PROGRAMS = [
  ["SET job me NX PX 1000", "GET job", "DEL job"],
  ["HELLO 3 SETNAME worker", "SELECT 2", "CLIENT TRACKING ON OPTIN", "WATCH job"],
  ["MULTI", "INCR count", "PUBLISH news x", "EXEC"],
  ["SUBSCRIBE news", "PSUBSCRIBE n*"],
  ["LOCK.ACQUIRE job me 1000 WAIT 10", "BLPOP queue 0.01", "PING"],
  ["LOCK.ACQUIRE bound me 0 BIND", "FLUSHDB", "RESET"],
  ["AUTH app secret", "EVAL 'return 1' 0", "QUIT"],
];

export const samples: FuzzTarget["samples"] = () => {
  const { node } = new FuzzedCluster();
  const history = { tiedThrough: 0, waitedMs: 0, attempt: 0 };
  const names = { id: "id", host: "host", version: "1.0.0", problem: "none", problemAgeMs: 1 };
  const report = { ...names, node: 1, connections: 1, usableNodes: [1, 2], spareAddresses: 0 };
  const idle: AgentFrame[] = [
    { kind: "report", report, login: TENANT_LOGIN },
    { kind: "watch", isWatched: true },
    { kind: "follow" },
    { kind: "probe", isUrgent: true },
    { kind: "report-withdrawn" },
  ];
  const streams = PROGRAMS.flatMap((commands, index): AgentFrame[][] => {
    const link = new TestLink(node);
    const data = link.data(...commands);
    const open = { ...OPEN, id: String(index).padEnd(16, "."), history };
    link.send(open, data);
    const ties = link.frames.filter((frame) => frame.kind === "tie");
    const restamp = { kind: "restamp", handle: 1, stamp: data.stamp } as const;
    const resumed = { ...link.resumed(data.bytes.length), history: { ...history, attempt: 1 } };
    return [
      [open, data, ...ties, { kind: "credit", handle: 1, bytes: 1 }, { kind: "end", handle: 1 }],
      [{ ...OPEN, login: TENANT_LOGIN }, data, restamp],
      [resumed, data, { kind: "leave", handle: 1 }],
    ];
  });
  return [idle, ...streams].map((frames) => sampleOf(frames));
};
