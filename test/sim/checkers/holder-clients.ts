/**
 * Every lock event names a client that asked for the lock under that owner name. The events that end a hold come from
 * stored state, so this also covers restarts, snapshots and slot moves.
 */
import type { ClientIdentity } from "../../../src/base/identity/client-identity.ts";
import { encodeClient } from "../../../src/base/identity/client-identity.ts";
import { claimOf } from "../lock-history.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

/** The identity of a client that sends plain Redis commands. */
export function identityOfClient(client: number): ClientIdentity {
  return encodeClient({ address: `plain:${client}`, name: "", user: `user-${client}` });
}

/** The identity of a connection of a lock client. */
export function identityOfConnection(id: number): ClientIdentity {
  return encodeClient({ address: `client:${id}`, name: `name-${id}`, user: "default" });
}

export class HolderClients implements Checker {
  readonly name = "a holder's identity is that of the client that acquired the lock";
  /** For each owner, the identities of the clients that use it. A lock client gains one with each new connection. */
  readonly #users = new Map<string, Set<ReadonlySet<ClientIdentity>>>();
  readonly #connectionsOf = new Map<number, Set<ClientIdentity>>();

  readonly stepKinds = ["invoked", "asked", "applied"] as const;

  onStep(step: Step): void {
    if (step.kind === "invoked") {
      const { action, client } = step.call;
      if (action.kind === "acquire") this.#uses(action.owner, new Set([identityOfClient(client)]));
    } else if (step.kind === "asked") {
      const { client, connection } = step.call;
      const identities = this.#connectionsOf.get(client) ?? new Set();
      this.#connectionsOf.set(client, identities.add(identityOfConnection(connection)));
      const claim = claimOf(step.call);
      if (claim !== null) this.#uses(claim.owner, identities);
    } else if (step.kind === "applied") this.#check(step);
  }

  #uses(owner: string, identities: ReadonlySet<ClientIdentity>): void {
    this.#users.set(owner, (this.#users.get(owner) ?? new Set()).add(identities));
  }

  #check({ events }: Extract<Step, { kind: "applied" }>): void {
    for (const event of events?.list ?? []) {
      if (!("client" in event)) continue;
      const { kind, key, owner, client } = event;
      const users = this.#users.get(owner);
      if (users === undefined) continue;
      if ([...users].some((identities) => identities.has(client))) continue;
      throw new Violation(this.name, `the ${kind} event of ${owner} on ${key} names "${client}"`);
    }
  }
}
