/**
 * One pool entry: a session that opens on demand and closes when idle.
 *
 * No timeout ends a commit that waits for a synchronous standby or a hung disk, and the server keeps that session even
 * after its client has left. An entry therefore runs nothing new until the server has finished its last statement.
 */
import { randomInt } from "node:crypto";
import type { Socket } from "node:net";
import type { Client } from "pg";
import { connect, disconnect } from "./connect.ts";
import { resolveParameters } from "./parameters.ts";
import { findProblems, type Access } from "./requirements.ts";
import { statementRunner, type RunStatement } from "./statement.ts";

const IDLE_MS = 10_000;

export class PooledSession {
  readonly #url: string;
  readonly #access: Access;
  /** The advisory lock that each statement holds. */
  readonly #marker = randomInt(2 ** 47, 2 ** 48);
  #open: { readonly client: Client; readonly run: RunStatement } | null = null;
  #idleTimer: NodeJS.Timeout | undefined;

  constructor(url: string, access: Access) {
    this.#url = url;
    this.#access = access;
  }

  get isOpen(): boolean {
    return this.#open !== null;
  }

  /** The caller must call {@link rest} or {@link close} after its statement. */
  async use(): Promise<RunStatement> {
    clearTimeout(this.#idleTimer);
    if (this.#open !== null) return this.#open.run;
    const parameters = resolveParameters(this.#url);
    const { client } = await connect(parameters);
    const run = await statementRunner(client, parameters, this.#marker);
    this.#open = { client, run };
    client.once("error", () => {
      client.connection.stream.destroy();
      if (this.#open?.client === client) this.#open = null;
    });
    const free = await run("SELECT WHERE pg_try_advisory_xact_lock($1)", [this.#marker]);
    if (free.length === 0) {
      throw new Error(
        "the database is still running an earlier statement of this node; check its disk and its synchronous standbys",
      );
    }
    const problems = await findProblems(run, this.#access);
    if (problems.length > 0) throw new Error(problems.join("; "));
    return run;
  }

  /** An idle session does not keep the process alive. The deadline of a running statement does. */
  rest(): void {
    (this.#open?.client.connection.stream as Socket | undefined)?.unref();
    this.#idleTimer = setTimeout(() => void this.close(), IDLE_MS).unref();
  }

  async close(): Promise<void> {
    clearTimeout(this.#idleTimer);
    const client = this.#open?.client;
    this.#open = null;
    if (client !== undefined) await disconnect(client);
  }
}
