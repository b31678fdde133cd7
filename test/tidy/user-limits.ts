/** The limits that a user can reach, in the order of `docs/reference/limits.md`. Internal constants are left out. */
import type * as limits from "../../src/base/limits.ts";

type Name = keyof typeof limits;

/** One limit, or a count and a size that apply together. The comment of the first one describes the row. */
export type LimitRow = Name | readonly [count: Name, size: Name];

export const USER_LIMITS: ReadonlyMap<string, readonly LimitRow[]> = new Map<string, LimitRow[]>([
  [
    "Keys and commands",
    [
      "KEY_BYTES_MAX",
      "VALUE_BYTES_MAX",
      "LIST_ELEMENTS_MAX",
      "EXPIRE_MS_MAX",
      "NODE_STATE_BYTES_MAX",
      "DATABASES",
      "OPERATION_BYTES_MAX",
      "REQUEST_ARGUMENTS_MAX",
      "REPLY_BYTES_MAX",
      "PATTERN_BYTES_MAX",
      "COMBINED_ELEMENTS_MAX",
    ],
  ],
  [
    "Locks",
    [
      "LOCK_OWNER_BYTES_MAX",
      "LOCK_DATA_BYTES_MAX",
      "LOCK_REASON_BYTES_MAX",
      "LOCK_WAIT_MS_MAX",
      "LOCK_KEYS_MAX",
      "LOCK_PERMITS_MAX",
      "LOCK_HOLDERS_MAX",
      "LOCK_WAITERS_MAX",
      "LOCK_TICKETS_KEPT_MAX",
      "LOST_SESSIONS_MAX",
      "SEQUENCE_ID_BYTES_MAX",
      "SEQUENCE_TOMBSTONES_BYTES_MAX",
      "SEQUENCES_PER_HOLD_MAX",
      "LOCK_QUEUE_COUNT_MAX",
      "LOCK_LIST_COUNT_MAX",
      "LOCK_EDGES_LOOKED_MAX",
      "LOCK_EDGES_SHOWN_MAX",
    ],
  ],
  [
    "Scripts and transactions",
    [
      "SCRIPT_STEPS_MAX",
      "SCRIPT_ALLOCATED_BYTES_MAX",
      "SCRIPT_REPLACED_BYTES_MAX",
      "SCRIPT_REPLY_BYTES_MAX",
      "SCRIPT_REPLY_DEPTH_MAX",
      ["SCRIPT_MESSAGES_MAX", "SCRIPT_MESSAGES_BYTES_MAX"],
      "SCRIPT_RERUNS_MAX",
      ["LOADED_SCRIPTS_MAX", "LOADED_SCRIPT_BYTES_MAX"],
      ["EVALUATED_SCRIPTS_MAX", "EVALUATED_SCRIPT_BYTES_MAX"],
      "ENTRY_OPERATIONS_MAX",
      "TRANSACTION_REPLY_BYTES_MAX",
      "WATCHED_BYTES_MAX",
    ],
  ],
  [
    "Pub/Sub and notifications",
    [
      "CONNECTION_SUBSCRIPTIONS_MAX",
      "SUBSCRIPTIONS_BYTES_MAX",
      "PATTERNS_MAX",
      "PUBLISHED_BYTES_PER_TICK_MAX",
      "LOCK_FLUSH_EVENTS_MAX",
      "ENTRY_KEY_EVENTS_MAX",
      ["TRACKED_KEYS_MAX", "TRACKED_NAMES_BYTES_MAX"],
      "SENTINEL_NAMES_MAX",
    ],
  ],
  [
    "Connections and requests per node",
    [
      "LOCK_REQUESTS_MAX",
      "LOCK_WATCHERS_MAX",
      ["OPERATIONS_IN_FLIGHT_MAX", "BYTES_IN_FLIGHT_MAX"],
      ["FORWARDED_NODE_OPERATIONS_MAX", "FORWARDED_BYTES_MAX"],
      "CLIENTS_HELD_INPUT_BYTES_MAX",
      "CONNECTION_REPLY_BYTES_MAX",
      "CLIENT_NAME_BYTES_MAX",
      "HTTP_CONNECTIONS_MAX",
      "HTTP_WAITS_MAX",
      "HTTP_BODY_BYTES_MAX",
    ],
  ],
  [
    "Users and tenants",
    [
      "USERS_MAX",
      "USER_BYTES_MAX",
      "TENANTS_MAX",
      "TENANT_NAME_BYTES_MAX",
      "RESERVED_CLIENTS_MAX",
      "TENANT_REQUEST_BYTES",
      "TENANT_REQUEST_STEPS",
      "TENANT_FREE_STEPS",
      "TENANT_BURST_STEPS",
      "TENANT_DEBT_MS_MAX",
      "TENANT_DEBTOR_STEPS",
      "TENANT_REQUEST_STEPS_LEAST",
      "TENANT_PACE_EXTRA",
      ["TENANT_LOADED_SCRIPTS_MAX", "TENANT_LOADED_SCRIPT_BYTES_MAX"],
      ["TENANT_EVALUATED_SCRIPTS_MAX", "TENANT_EVALUATED_SCRIPT_BYTES_MAX"],
    ],
  ],
  [
    "Cluster",
    [
      "CLUSTER_NODES_MAX",
      "NODE_ID_MAX",
      "GROUPS_MAX",
      "MOVES_OPEN_MAX",
      "MOVE_PARTS_MAX",
      ["PACKET_ROWS_MAX", "PACKET_BYTES_MAX"],
    ],
  ],
]);
