/** Connects the definitions of administrative commands to this node's groups, policies and workflows. */
import type { AdminPort } from "../commands/paxos/admin-port.ts";
import { onBehalfOf } from "../group/request.ts";
import type { NodeContext } from "../router/node-context.ts";
import type { AdminRequest, AskNode } from "./admin-request.ts";
import { isMember } from "./admin-request.ts";
import { Backups } from "./backup/backups.ts";
import type { AbandonCommand } from "./abandon/abandon-command.ts";
import type { Survivors } from "./abandon/survivors.ts";
import type { Balancer } from "./balance/balancer.ts";
import { handOver } from "./leaders/handover-command.ts";
import type { Drains } from "./members/drains.ts";
import type { FeatureLevels } from "./feature-levels.ts";
import type { LeadershipPolicy } from "./leaders/leadership-policy.ts";
import { MemberCommands } from "./members/member-commands.ts";
import type { PlacementPolicy } from "./placement/placement-policy.ts";
import type { PreferencePolicy } from "./leaders/preference-policy.ts";
import { replicasCommand } from "./placement/replicas-command.ts";
import { splitCommand } from "./split/split-command.ts";
import { StopPermit } from "./members/stop-permit.ts";
import { read, write } from "./task.ts";
import type { LockWatch } from "./status/lock-watch.ts";

export interface AdminParts {
  readonly leadership: LeadershipPolicy;
  readonly placement: PlacementPolicy;
  readonly balancer: Balancer;
  readonly drains: Drains;
  readonly abandon: AbandonCommand;
  readonly survivors: Survivors;
  readonly levels: FeatureLevels;
  readonly preference: PreferencePolicy;
  readonly lockWatch: LockWatch;
}

/** Internal commands are defined in this layer, so they may use more than `AdminPort` offers. */
export interface Scope extends AdminPort {
  readonly context: NodeContext;
  readonly request: AdminRequest;
  readonly parts: AdminParts;
  readonly stopPermit: StopPermit;
}

export class AdminServices {
  readonly #context: NodeContext;
  readonly #parts: AdminParts;
  readonly #ask: AskNode;
  readonly #members: MemberCommands;
  readonly #backups: Backups;
  readonly #stopPermit: StopPermit;

  constructor(context: NodeContext, parts: AdminParts, ask: AskNode) {
    this.#context = context;
    this.#parts = parts;
    this.#ask = ask;
    this.#stopPermit = new StopPermit(context, ask);
    this.#members = new MemberCommands(context, parts.leadership, parts.drains);
    this.#backups = new Backups(context, ask);
  }

  tick(): void {
    this.#members.tick();
    this.#backups.tick();
  }

  scopeOf(request: AdminRequest): Scope {
    const context = this.#context;
    const parts = this.#parts;
    return {
      context,
      request,
      parts,
      stopPermit: this.#stopPermit,
      self: context.self,
      map: () => context.routes.map,
      level: () => context.group(0).summary.level,
      hasGroup: (group) => context.groups.some(({ id }) => id === group),
      isMember: (node) => isMember(context, node),
      isConnected: (node) => context.outbound.isConnected(node),
      status: () => ({ ...context.status(), isStopping: this.#stopPermit.isMarked }),
      balance: () => parts.balancer.status(),
      read: (group, operation) => read(context.group(group), operation),
      write: (group, operation) => {
        request.isStarted = true;
        return write(context.group(group), operation, onBehalfOf(request.sink));
      },
      workflows: {
        addNode: (node, address) => this.#members.addNode(request, node, address),
        updateNode: (node, address) => this.#members.updateNode(request, node, address),
        removeNode: (node) => this.#members.removeNode(request, node),
        handOver: (id, node) => handOver(context, request, parts.leadership, { id, node }),
        prefer: () => parts.preference.command(request),
        holdLevel: () => parts.levels.hold(request),
        confirmUpgrade: () => parts.levels.confirmUpgrade(request),
        replicas: (count) => replicasCommand(context, request, parts.placement, count),
        split: () => splitCommand(context, request, { balancer: parts.balancer, ask: this.#ask }),
        backup: () => this.#backups.command(request),
        abandon: () => parts.abandon.run(request),
      },
    };
  }
}
