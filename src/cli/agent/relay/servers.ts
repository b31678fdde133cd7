/** Opens and keeps the server connections of one relayed connection. It has several only during a pause. */
import { relayUser } from "../../../base/migration.ts";
import type { Session } from "./session.ts";
import { isSameStep, type Side, type SideWatch } from "./side-watch.ts";
import type { Surroundings } from "./surroundings.ts";
import { accepted, RelayFailure, type Command, type Receiver, type Upstream } from "./upstream.ts";

/** The key of Paxlock. That of Redis is the prefix of its user. */
const PAXLOCK = "";

/** Older servers reject these settings. */
const OPTIONAL = /^(?:setinfo|no-touch)$/i;

export interface ServerPorts {
  readonly surroundings: Surroundings;
  openRedis(receiver: Receiver): Upstream;
  openPaxlock(receiver: Receiver, port: number): Upstream;
}

export class Servers {
  /** The connection's user in Paxlock. */
  user = "";
  readonly #ports: ServerPorts;
  readonly #port: number;
  readonly #receiver: Receiver;
  readonly #all = new Map<string, { readonly server: Upstream; readonly ready: Promise<void> }>();
  #isClosed = false;

  constructor(ports: ServerPorts, port: number, receiver: Receiver) {
    this.#ports = ports;
    this.#port = port;
    this.#receiver = receiver;
  }

  /** Returns the connection to the side that has the locks, which may not be ready. */
  existing({ phase, login }: Side): Upstream | undefined {
    return this.#all.get(phase === "redis" ? login : PAXLOCK)?.server;
  }

  /** Connects to the watched side. The result is null or out of date if that side has changed meanwhile. */
  async of(watch: SideWatch, session: Session): Promise<Upstream | null> {
    const { side } = watch;
    if (side.phase !== "redis") return this.paxlock(session);
    try {
      return await this.#redis(watch, session);
    } catch (thrown) {
      await watch.refresh();
      if (!isSameStep(side, watch.side)) return null;
      const { address, db } = this.#ports.surroundings.redis();
      const { message } = thrown as RelayFailure;
      const hint = message.startsWith("WRONGPASS")
        ? ` Run paxlock migrate prepare for database ${db} of that server.`
        : "";
      throw new RelayFailure(`the relay cannot use Redis ${address}: ${message}${hint}`);
    }
  }

  /** Connects to both sides on which the pause may end. A failure shows again if that side is needed. */
  async standBy(watch: SideWatch, session: Session): Promise<void> {
    await Promise.allSettled([this.paxlock(session), this.#redis(watch, session)]);
  }

  async paxlock(session: Session): Promise<Upstream> {
    return this.#get(
      PAXLOCK,
      () => this.#ports.openPaxlock(this.#receiver, this.#port),
      async (server) => restore(server, session.login === null ? [] : [session.login], session),
    );
  }

  databaseOf(server: Upstream): number {
    return server === this.#all.get(PAXLOCK)?.server ? 0 : this.#ports.surroundings.redis().db;
  }

  keepOnly(kept: Upstream | null): void {
    for (const [key, { server }] of this.#all) {
      if (server === kept) continue;
      this.#all.delete(key);
      server.close();
    }
  }

  pause(): void {
    for (const { server } of this.#all.values()) server.pipe.pause();
  }

  resume(): void {
    for (const { server } of this.#all.values()) server.pipe.resume();
  }

  close(): void {
    this.#isClosed = true;
    this.keepOnly(null);
  }

  async #redis(watch: SideWatch, session: Session): Promise<Upstream> {
    const { login } = watch.side;
    const { surroundings } = this.#ports;
    const { db } = surroundings.redis();
    const auth = redisLogin(surroundings, { login, user: this.user }, session.login);
    return this.#get(
      login,
      () => this.#ports.openRedis(this.#receiver),
      async (server) => {
        // The PING marks the connection in the output of MONITOR, which hides the user.
        await restore(server, [auth, ["SELECT", String(db)], ["PING", login]], session);
        // A move closes only the connections that exist, so a later one must learn of it.
        await watch.refresh();
      },
    );
  }

  async #get(
    key: string,
    open: () => Upstream,
    prepare: (server: Upstream) => Promise<void>,
  ): Promise<Upstream> {
    if (this.#isClosed) throw new RelayFailure("the client has left");
    let entry = this.#all.get(key);
    if (entry?.server.isOpen !== true) {
      const server = open();
      this.#all.set(key, (entry = { server, ready: prepare(server) }));
      entry.ready.catch(() => server.close());
    }
    await entry.ready;
    if (!entry.server.isOpen) throw new RelayFailure("the connection was closed");
    return entry.server;
  }
}

/** Returns the AUTH for Redis. `own` is the application's AUTH for Paxlock, or null if the agent logs in. */
export function redisLogin(
  surroundings: Surroundings,
  { login, user }: Pick<Side, "login" | "user">,
  own: Command | null,
): Command {
  const password = own?.at(-1) ?? surroundings.login()?.password ?? "";
  return ["AUTH", relayUser(login, surroundings.redis().db, user), password];
}

async function restore(server: Upstream, opening: Command[], session: Session): Promise<void> {
  server.isSubscribed = session.isSubscribed && !session.isResp3;
  const commands = [...opening, ...session.settings, ...session.subscriptions];
  const replies = await Promise.all(commands.map(async (command) => server.ask(command)));
  for (const [index, reply] of replies.entries())
    if (!OPTIONAL.test(commands[index]?.[1] ?? "")) accepted(reply);
}
