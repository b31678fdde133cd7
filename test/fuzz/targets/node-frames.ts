/** The frames that an agent receives from its node, while its application has a request and a subscription there. */
import type { NodeFrame, OutFrame, StatusFrame } from "../../../src/agent/frames.ts";
import { CLOSE_REASONS, LATEST_REVISION } from "../../../src/agent/frames.ts";
import type { PipeEvents } from "../../../src/agent/ports.ts";
import { FakeCluster, VirtualAgent } from "../../agent/fake-nodes.ts";
import { chunksOf, sampleOf } from "../frames.ts";
import type { FuzzTarget } from "../target.ts";
import { bytesOf } from "../target.ts";

const PORT = 7000;

/** The scripted nodes also assert that a node can decode the agent's frames. */
export const fuzz: FuzzTarget["fuzz"] = (input) => {
  const cluster = new FakeCluster(2, PORT);
  const links = new Map<unknown, PipeEvents>();
  for (const node of cluster.nodes) {
    const accept = node.accept.bind(node);
    node.accept = (process, events) => (links.set(node, events), accept(process, events));
  }
  // Any announced address leads to some node.
  const [first, second] = cluster.nodes;
  const find = cluster.node.bind(cluster);
  cluster.node = (address) => find(address === first?.address ? address : second?.address);
  const agent = new VirtualAgent(cluster, "fuzz", { followsNodes: true });
  cluster.pass(50);
  agent.connect("SUBSCRIBE");
  cluster.pass(5);
  const { node } = agent;
  node.isDeaf = true;
  const client = agent.connect("REQUEST");
  cluster.pass(5);
  const link = links.get(node);
  for (const chunk of chunksOf(input)) {
    agent.process.post(0, () => link?.data(chunk));
    cluster.pass(1);
  }
  node.isDeaf = false;
  client.send("MORE");
  cluster.pass(1_200);
};

export const samples: FuzzTarget["samples"] = () => {
  const status: StatusFrame = {
    ...{ kind: "status", isReply: true, node: 1, cluster: "one", state: "ready" },
    ...{ hasIdentity: true, stamp: 1_800_000_000_000, stalledMs: 0 },
  };
  const out: OutFrame = {
    ...{ kind: "out", handle: 2, answered: 7, restart: 7, isResumable: true, isListening: false },
    ...{ state: bytesOf("state"), cursor: bytesOf("cursor"), bytes: bytesOf("+OK\r\n") },
  };
  const addresses = [`node0:${PORT}`, `[::1]:${PORT}`];
  const sequences: NodeFrame[][] = [
    [status, { kind: "heartbeat", status: { ...status, state: "leaving" } }],
    [out, { kind: "revision", latest: LATEST_REVISION }],
    [
      { kind: "part", handle: 2, bytes: bytesOf("$2\r\n") },
      { ...out, endsWait: true },
    ],
    [{ kind: "tie", handle: 2, offset: 7 }, { kind: "credit", handle: 2, bytes: 100 }, out],
    [{ kind: "nodes", cluster: "one", addresses, splitClusters: ["two"] }, status],
    ...CLOSE_REASONS.map((reason): NodeFrame[] => [
      { kind: "close", handle: 2, reason, error: "ERR" },
    ]),
  ];
  return sequences.map(sampleOf);
};
