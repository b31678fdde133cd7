/**
 * A small pool of PostgreSQL connections. Callers send only single, self-contained statements and keep no session
 * state, so the pool also works through a connection pooler and with the embedded database, which has a single session.
 */
import {
  POSTGRES_EXPORT_CONNECTIONS_MAX,
  POSTGRES_QUERY_CONNECTIONS_MAX,
  POSTGRES_STATEMENT_MS,
} from "../../base/limits.ts";
import { PooledSession } from "./pooled-session.ts";
import { readSchemaVersion, type Access } from "./requirements.ts";
import { GRACE_MS } from "./statement.ts";

/** A statement waits for a connection until those that were running have ended. */
const QUEUE_MS = POSTGRES_STATEMENT_MS + GRACE_MS;

export class PostgresConnection {
  readonly #sessions: readonly PooledSession[];
  /** Used as a stack, so that surplus connections become idle and close. */
  readonly #free: PooledSession[];
  readonly #waiting = new Set<(result: PooledSession | Error) => void>();
  readonly #running = new Set<Promise<unknown>>();

  /** Each new connection checks that its user has the privileges for `access`. */
  constructor(url: string, access: Access = "write") {
    const length =
      access === "write" ? POSTGRES_EXPORT_CONNECTIONS_MAX : POSTGRES_QUERY_CONNECTIONS_MAX;
    this.#sessions = Array.from({ length }, () => new PooledSession(url, access));
    this.#free = [...this.#sessions];
  }

  async query<Row = unknown>(text: string, values: readonly unknown[] = []): Promise<Row[]> {
    const running = this.#run<Row>(text, values);
    this.#running.add(running);
    return running.finally(() => this.#running.delete(running));
  }

  /** Returns 0 for an empty database. Throws if this release cannot use the database. */
  async schemaVersion(): Promise<number> {
    return readSchemaVersion(async (text) => this.query(text));
  }

  /** Waits for the statements that have been submitted. */
  async close(): Promise<void> {
    await Promise.allSettled(this.#running);
    await Promise.all(this.#free.map(async (session) => session.close()));
  }

  async #run<Row>(text: string, values: readonly unknown[]): Promise<Row[]> {
    const session = this.#free.pop() ?? (await this.#wait());
    let isConnected = false;
    try {
      const run = await session.use();
      isConnected = true;
      const rows = await run<Row>(text, values);
      session.rest();
      return rows;
    } catch (thrown) {
      // A new connection selects the server and checks the privileges again.
      await session.close();
      if (!isConnected && !this.#sessions.some(({ isOpen }) => isOpen)) {
        // Otherwise, each waiting statement would spend the connection timeout in turn.
        for (const settle of this.#waiting) settle(thrown as Error);
      }
      throw thrown;
    } finally {
      const [next] = this.#waiting;
      if (next !== undefined) next(session);
      else if (session.isOpen) this.#free.push(session);
      else this.#free.unshift(session);
    }
  }

  async #wait(): Promise<PooledSession> {
    return new Promise((resolve, reject) => {
      const settle = (result: PooledSession | Error): void => {
        clearTimeout(timer);
        this.#waiting.delete(settle);
        if (result instanceof PooledSession) resolve(result);
        else reject(result);
      };
      const timer = setTimeout(() => {
        settle(
          new Error(`timeout: all ${this.#sessions.length} connections to the database are busy`),
        );
      }, QUEUE_MS);
      this.#waiting.add(settle);
    });
  }
}
