/**
 * All that this node does because keys have groups and move between them: see `cluster/README.md`.
 *
 *     clients ──▶ Router (keys) · EveryGroup ──▶ groups
 *     groups  ──▶ changed ─▶ Routes ─▶ who waits goes on · Mover
 */
import type { NodeContext } from "../node-context.ts";
import type { GroupReplica } from "../group-replica.ts";
import { Departures } from "./departures.ts";
import { EveryGroup } from "./every-group.ts";
import { Mover } from "./mover.ts";
import { Router } from "./router.ts";
import type { Routes } from "./routes.ts";

export class Routing {
  readonly routes: Routes;
  readonly router: Router;
  readonly everyGroup: EveryGroup;
  readonly #context: NodeContext;
  readonly #mover: Mover;

  constructor(context: NodeContext) {
    const departures = new Departures(context);
    this.#context = context;
    this.routes = context.routes;
    this.everyGroup = new EveryGroup(context);
    this.router = new Router(context, this.everyGroup, departures);
    this.#mover = new Mover(context, departures);
  }

  /** A document of the group has changed, and the routes know of it. */
  changed(group: GroupReplica): void {
    if (this.#context.isStopping) return;
    this.#mover.deliver(group);
    this.everyGroup.goOn();
    this.router.goOn();
  }

  tick(): void {
    this.everyGroup.goOn();
    this.router.tick();
    if (!this.#context.isStopping) this.#mover.tick();
  }

  /** Requests that wait for slots are told to try elsewhere. */
  stop(): void {
    this.everyGroup.stop();
    this.router.stop();
  }
}
