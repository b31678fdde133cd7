/** What an agent reports about itself. A node accepts it without a login, so every field is bounded, and text is printable. */
import type { ByteReader, ByteWriter } from "../base/encoding/bytes.ts";
import type { Millis, NodeId } from "../base/ids.ts";
import { NODE_ID_MAX } from "../base/limits.ts";

/** The longest name, such as that of a host or a user, and the longest description of a problem. */
export const REPORT_TEXT_MAX = { name: 64, problem: 200 } as const;

/** An agent has about three links. */
const NODES_MAX = 16;

/** Larger counts and ages are reported as this value, so that sums stay exact. */
const NUMBER_MAX = 2 ** 40;

export interface SelfReport {
  /** Random. It identifies an agent that two nodes list during a switch. */
  readonly id: string;
  readonly host: string;
  readonly version: string;
  /** The node for new connections, or 0. */
  readonly node: NodeId;
  /** The connections of the application. */
  readonly connections: number;
  /** The ready nodes to which the agent has working links, in ascending order. */
  readonly usableNodes: readonly NodeId[];
  /** The addresses that the agent does not dial, because it has enough links. */
  readonly spareAddresses: number;
  /** The agent's latest problem, or an empty string. */
  readonly problem: string;
  readonly problemAgeMs: Millis;
}

/** Returns a shortened copy in printable ASCII. */
export function printable(text: string, lengthMax: number = REPORT_TEXT_MAX.name): string {
  return Array.from(text.slice(0, lengthMax), (one) => (/[ -~]/.test(one) ? one : "?")).join("");
}

export function writeSelfReport(writer: ByteWriter, report: SelfReport): void {
  for (const name of [report.id, report.host, report.version]) writer.text(printable(name));
  writer.varint(report.node);
  writer.varint(report.connections);
  const nodes = report.usableNodes.slice(0, NODES_MAX);
  writer.varint(nodes.length);
  for (const node of nodes) writer.varint(node);
  writer.varint(report.spareAddresses);
  writer.text(printable(report.problem, REPORT_TEXT_MAX.problem));
  writer.varint(report.problemAgeMs);
}

export function readSelfReport(reader: ByteReader): SelfReport {
  const number = (): number => Math.min(reader.varint(), NUMBER_MAX);
  const atMost = (most: number): number => {
    const value = reader.varint();
    if (value > most) reader.fail();
    return Math.min(value, most);
  };
  return {
    id: printable(reader.text()),
    host: printable(reader.text()),
    version: printable(reader.text()),
    node: atMost(NODE_ID_MAX),
    connections: number(),
    usableNodes: Array.from({ length: atMost(NODES_MAX) }, () => atMost(NODE_ID_MAX)),
    spareAddresses: number(),
    problem: printable(reader.text(), REPORT_TEXT_MAX.problem),
    problemAgeMs: number(),
  };
}
