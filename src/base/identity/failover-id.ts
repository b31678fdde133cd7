/**
 * A client with several addresses starts its `SEQ` IDs with this prefix. Redlock ports reject such an acquisition,
 * because the client would find the lock free after a failover. Other ports see an ordinary ID.
 */
export const FAILOVER_ID_PREFIX = "failover/";
