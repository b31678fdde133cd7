/** The client addresses of simulated nodes. Their hosts are those of the peer addresses. */
import type { NodeId } from "../../../src/base/ids.ts";

const PORT = 6379;

export const ANNOUNCED = { host: "", ports: new Map([["tls", PORT]]) };

export const clientAddressOf = (node: NodeId): string => `node-${node}:${PORT}`;

export const nodeAt = (address: string): NodeId => Number(/\d+/.exec(address)?.[0]);
