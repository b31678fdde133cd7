/**
 * Why a node's clients must log in, from the weakest reason to the strongest: they need not, the replicated default user
 * requires it, or the node has `--requirepass`. The handshake sends the index.
 */
export const PROTECTIONS = ["none", "users", "password"] as const;

export type Protection = (typeof PROTECTIONS)[number];
