/** Divides a node's memory limit among its groups. */
import {
  FIELD_LEASE_RESERVE_BYTES,
  HEAP_BASE_BYTES,
  ITEM_OVERHEAD_BYTES,
  KEY_BYTES_MAX,
  NODE_STATE_BYTES_MAX,
  OUTSIDE_HEAP_BYTES,
  STATE_HEAP_SHARE,
  VALUE_BYTES_MAX,
} from "../base/limits.ts";

/** The memory charged for a key and a string value of the maximum sizes. */
const LARGEST_BYTES = KEY_BYTES_MAX + VALUE_BYTES_MAX + ITEM_OVERHEAD_BYTES;

/**
 * The share of the heap that stored state may take without a warning. It is 1.5 times the normal
 * limit, because partly filled pages inflate the stored size by up to that factor.
 */
const LOADED_HEAP_SHARE = 1.5 * STATE_HEAP_SHARE;

/** The keys by which releases may exceed even the smallest limit. */
export const RELEASE_RESERVE_KEYS = 1_024;

/** The reserve for releases lies above the one for field TTLs, which acquisitions can use up. */
export const RESERVES_BYTES = FIELD_LEASE_RESERVE_BYTES + 512 * RELEASE_RESERVE_KEYS;

/** The part of the reserve that permits may use. It is small, because a push may also add a job to a queue. */
export const PERMIT_RESERVE = { keys: RELEASE_RESERVE_KEYS / 2, bytes: 256 * 1024 } as const;

/** Two copies of the state must still fit in the heap, see `STATE_HEAP_SHARE`. */
const MEMORY_RESERVE_FACTOR = 1.125;

/** A list that replaces a lock can be 40% larger, and some libraries never delete it. */
const TENANT_RESERVE_FACTOR = 1.5;

/** Returns the size that renewals and releases may reach under a memory limit. */
export function memoryCeiling(bytesMax: number): number {
  return MEMORY_RESERVE_FACTOR * (bytesMax + RESERVES_BYTES);
}

/** Returns the usage that releases may reach under a tenant's LOCKS and BYTES. Each lock has room for one marker. */
export function tenantCeiling(keys: number, bytes: number): { keys: number; bytes: number } {
  return {
    keys: 2 * keys + RELEASE_RESERVE_KEYS,
    bytes: TENANT_RESERVE_FACTOR * bytes + RESERVES_BYTES,
  };
}

/** The memory of a process. */
export interface MemoryLimits {
  /** The heap limit of V8, without the excess of a large young generation. */
  readonly heapBytes: number;
  /** The container's memory limit, or the machine's memory outside a container. */
  readonly memoryBytes: number;
}

/** Returns a node's memory limit for all keys and values. */
export function nodeStateBytesMax({ heapBytes, memoryBytes }: MemoryLimits): number {
  const room = Math.min(heapBytes, memoryBytes - OUTSIDE_HEAP_BYTES) - HEAP_BASE_BYTES;
  const bytes = Math.floor(room * STATE_HEAP_SHARE);
  return Math.min(Math.max(bytes, LARGEST_BYTES), NODE_STATE_BYTES_MAX);
}

/** The number of rows in a data directory, and the size of the pages that store them. */
export interface StoredState {
  readonly rows: number;
  readonly bytes: number;
}

/**
 * Returns the required heap size in MB if loading the stored state may run out of memory, or null
 * if it fits. An older release or a process with a larger heap may have stored more than the
 * current limit.
 */
export function missingHeapMb(stored: StoredState, heapBytes: number): number | null {
  const bytes = stored.bytes + stored.rows * ITEM_OVERHEAD_BYTES;
  if (bytes <= (heapBytes - HEAP_BASE_BYTES) * LOADED_HEAP_SHARE) return null;
  return Math.ceil((HEAP_BASE_BYTES + bytes / STATE_HEAP_SHARE) / 1024 / 1024);
}

/**
 * Returns one group's share of the node's memory limit. A string of the maximum size always fits,
 * even with a thousand groups.
 */
export function groupStateBytesMax(groups: number, nodeBytes = NODE_STATE_BYTES_MAX): number {
  return Math.max(Math.floor(nodeBytes / groups), LARGEST_BYTES);
}

/**
 * Returns the memory charged for a key. It is the same on every replica, regardless of actual
 * memory use.
 */
export function bytesOf(keyLength: number, valueLength: number): number {
  return keyLength + valueLength + ITEM_OVERHEAD_BYTES;
}

/**
 * Returns a group's memory limit after slots have moved: its current usage plus an equal share of
 * the unused memory.
 */
export function movedGroupBytesMax(
  own: number,
  node: { readonly bytes: number; readonly bytesMax: number; readonly groups: number },
): number {
  // A limit that follows the usage would otherwise grant the reserves again and again.
  if (node.bytes > memoryCeiling(node.bytesMax)) {
    return Math.max(Math.floor(own / MEMORY_RESERVE_FACTOR) - RESERVES_BYTES, LARGEST_BYTES);
  }
  if (node.bytes > node.bytesMax + FIELD_LEASE_RESERVE_BYTES) {
    return Math.max(own - FIELD_LEASE_RESERVE_BYTES, LARGEST_BYTES);
  }
  const free = Math.max(0, node.bytesMax - node.bytes);
  return Math.max(own + Math.floor(free / node.groups), LARGEST_BYTES);
}
