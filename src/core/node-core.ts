/** The groups, the router and the cluster tasks of one node. */
export { Replica as NodeCore } from "../replica/replica.ts";
