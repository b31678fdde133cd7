/** Divides a node's memory limit among its groups. */
import {
  HEAP_BASE_BYTES,
  ITEM_OVERHEAD_BYTES,
  KEY_BYTES_MAX,
  NODE_STATE_BYTES_MAX,
  OUTSIDE_HEAP_BYTES,
  STATE_HEAP_SHARE,
  VALUE_BYTES_MAX,
} from "../base/limits.ts";

/** The largest string that there can be with its key, as it counts. */
const LARGEST_BYTES = KEY_BYTES_MAX + VALUE_BYTES_MAX + ITEM_OVERHEAD_BYTES;

/**
 * The share of the heap that a stored state may take without a warning. Half as much again as a node
 * fills: pages are not full, so the stored bytes come out too high by up to that.
 */
const LOADED_HEAP_SHARE = 1.5 * STATE_HEAP_SHARE;

/** The memory of a process. */
export interface MemoryLimits {
  /** The heap limit of V8, without the excess of a large young generation. */
  readonly heapBytes: number;
  /** Of the container or, without one, of the machine. */
  readonly memoryBytes: number;
}

/** The most that all keys and values may take on a node with so much memory. */
export function nodeStateBytesMax({ heapBytes, memoryBytes }: MemoryLimits): number {
  const room = Math.min(heapBytes, memoryBytes - OUTSIDE_HEAP_BYTES) - HEAP_BASE_BYTES;
  const bytes = Math.floor(room * STATE_HEAP_SHARE);
  return Math.min(Math.max(bytes, LARGEST_BYTES), NODE_STATE_BYTES_MAX);
}

/** Rows in a data folder, and bytes of the pages that they lie on. */
export interface StoredState {
  readonly rows: number;
  readonly bytes: number;
}

/**
 * The heap in MB that a node wants for what its folder holds, when loading that may end the process;
 * null when it fits. A folder may be fuller than a node fills it: by an older release, or with more heap.
 */
export function missingHeapMb(stored: StoredState, heapBytes: number): number | null {
  const bytes = stored.bytes + stored.rows * ITEM_OVERHEAD_BYTES;
  if (bytes <= (heapBytes - HEAP_BASE_BYTES) * LOADED_HEAP_SHARE) return null;
  return Math.ceil((HEAP_BASE_BYTES + bytes / STATE_HEAP_SHARE) / 1024 / 1024);
}

/**
 * The share of one of so many groups in what a node may take. One string of the largest size fits into any group, also where a thousand of them share.
 */
export function groupStateBytesMax(groups: number, nodeBytes = NODE_STATE_BYTES_MAX): number {
  return Math.max(Math.floor(nodeBytes / groups), LARGEST_BYTES);
}

/** Bytes that a key counts, the same on every replica, whatever it takes there. */
export function bytesOf(keyLength: number, valueLength: number): number {
  return keyLength + valueLength + ITEM_OVERHEAD_BYTES;
}

/** The share of a group once slots have moved: what it has, and an even part of what no group has. */
export function movedGroupBytesMax(
  own: number,
  node: { readonly bytes: number; readonly bytesMax: number; readonly groups: number },
): number {
  const free = Math.max(0, node.bytesMax - node.bytes);
  return Math.max(own + Math.floor(free / node.groups), LARGEST_BYTES);
}
