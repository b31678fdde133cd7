/** Lets the cluster direct clients to this node's server, and away from it. */
import { isReady } from "../../commands/readiness.ts";
import type { ServerPort } from "../../commands/server-port.ts";
import type { NodeCore } from "../../core/node-core.ts";
import type { Server } from "../server.ts";

/** Call this once the server runs commands. `electionTicks` is the election timeout. */
export function registerFrontEnd(
  core: NodeCore,
  { server, port }: { readonly server: Server; readonly port: ServerPort },
  electionTicks: number,
): void {
  server.areUsersQuarantined = () => core.checks.isAlert && core.checks.quarantined.includes(0);
  server.mayBeRemoved = () => core.membership !== "member" || core.group(0).summary.leaderless;
  server.serveAgents(core);
  core.lockStatistics.watch.connectionOf = (address) =>
    server.addresses.stateOf(address, core.clock.monotonicMs());
  core.clients.start({
    isReady: () => isReady(port),
    evacuate: (isStopping) => {
      server.evacuate(isStopping);
      // Blocked requests need their replies too. A stopping node ends them itself, and waits for the result.
      if (!isStopping) core.locks.stop(() => undefined);
    },
    // A standalone node has nowhere to send its clients.
    finishEvacuation: () => core.alone || server.finishEvacuation(),
    resume: () => server.cancelEvacuation(),
  });
  core.master.start(electionTicks);
}
