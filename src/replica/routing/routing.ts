/**
 * All that this node does because keys have groups and move between them: see `cluster/README.md`.
 *
 *     clients ──▶ Router (keys) · EveryGroup ──▶ groups
 *     groups  ──▶ changed ─▶ Routes ─▶ who waits goes on · Mover
 */
import type { ReplicaContext } from "../context.ts";
import type { GroupReplica } from "../group-replica.ts";
import { Departures } from "./departures.ts";
import { EveryGroup } from "./every-group.ts";
import { Mover } from "./mover.ts";
import type { GroupPort } from "./ports.ts";
import { Router } from "./router.ts";
import { Routes } from "./routes.ts";

export class Routing {
  readonly routes: Routes;
  readonly router: Router;
  readonly everyGroup: EveryGroup;
  readonly #mover: Mover;
  #isStopped = false;

  /** With `ties`, keys of several groups are brought together for a request that needs them; else it is refused. */
  constructor(context: ReplicaContext, port: GroupPort, ties: boolean) {
    const routes = new Routes(port.groups);
    const departures = new Departures(context, port, routes);
    const everyGroup = new EveryGroup(context, port, routes);
    this.routes = routes;
    this.everyGroup = everyGroup;
    this.router = new Router(context, { port, routes, everyGroup, departures, ties });
    this.#mover = new Mover(context, { port, routes, departures });
  }

  /** A document of the group has changed, and the routes know of it. */
  changed(group: GroupReplica): void {
    if (this.#isStopped) return;
    this.#mover.deliver(group);
    this.everyGroup.goOn();
    this.router.goOn();
  }

  tick(): void {
    this.everyGroup.goOn();
    this.router.tick();
    if (!this.#isStopped) this.#mover.tick();
  }

  /** Requests that wait for slots are told to try elsewhere. */
  stop(): void {
    this.#isStopped = true;
    this.everyGroup.stop();
    this.router.stop();
  }
}
