/**
 * Makes a Redis master and its replicas reject writes, by setting `min-replicas-to-write` impossibly high.
 *
 * Redis checks that setting for every write: on open connections, in scripts, and at EXEC. It has no timeout, unlike
 * CLIENT PAUSE, which would also run the delayed writes afterwards. Sentinel does not revert it, unlike REPLICAOF, and
 * it covers all users, unlike an ACL rule. A replica ignores the setting until it is promoted.
 *
 * The new values encode the old ones, so a repeated import can still print how to undo the block.
 */
import { isErrorReply } from "../../resp/reply-parser.ts";
import { PROBE_KEY, PROBE_SCRIPT } from "./markers.ts";
import { itemsOf, Redis, textOf, WITHOUT_IMPORT } from "./redis.ts";
import { findReplicas } from "./replicas.ts";
import { ImportStopped } from "./stopped.ts";

const REPLICAS = "min-replicas-to-write";
/** Redis ignores `min-replicas-to-write` while this setting is 0. */
const LAG = "min-replicas-max-lag";

/** Added to the old value of {@link REPLICAS}, and used as the value of {@link LAG} if that was 0. */
const OFFSET = 1_000_000;

const ALTERNATIVES = [
  "You can:",
  "  - import as a user who may run CONFIG GET, CONFIG SET, CONFIG REWRITE, DEL, EVAL, MULTI and EXEC;",
  "  - block the applications yourself, with ACL rules or a firewall, close their connections, and",
  "    run the import with --already-blocked;",
  `  - ${WITHOUT_IMPORT}.`,
].join("\n");

interface Server {
  readonly redis: Redis;
  /** The settings before any import. */
  readonly replicas: number;
  readonly lag: number;
  readonly wasBlocked: boolean;
  /** The reason why the write block cannot be saved in the configuration file, or null. */
  readonly rewriteProblem: string | null;
}

export class WriteBlock {
  readonly #master: Server;
  readonly #replicas: Server[] = [];
  /** Why some replicas cannot be blocked, with one line for each. */
  readonly replicaProblems: string[] = [];
  /** The servers that this import has tried to block and has not restored. */
  readonly #changed = new Set<Server>();

  private constructor(master: Server) {
    this.#master = master;
  }

  /** Checks that the master can be blocked, and connects to its replicas. Changes nothing. */
  static async prepare(redis: Redis): Promise<WriteBlock> {
    try {
      const block = new WriteBlock(await inspect(redis));
      await unblockedWrites(redis, () => Promise.resolve());
      const { servers, failures } = await findReplicas(redis, inspect);
      block.#replicas.push(...servers);
      for (const { name, problem } of failures)
        block.replicaProblems.push(`replica ${name} cannot be blocked: ${problem}`);
      return block;
    } catch (thrown) {
      if (!(thrown instanceof ImportStopped)) throw thrown;
      throw new ImportStopped(
        `cannot block writes. ${thrown.message}\n${ALTERNATIVES}`,
        thrown.exitCode,
      );
    }
  }

  /** True if an earlier import has blocked the master. */
  get wasInForce(): boolean {
    return this.#master.wasBlocked;
  }

  /** True if this or an earlier import may have changed the settings of some server. */
  get needsUndo(): boolean {
    return this.#changed.size > 0 || this.#servers.some(({ wasBlocked }) => wasBlocked);
  }

  /** Tests whether the master rejects writes now. */
  async test(): Promise<"blocked" | "writable" | "unknown"> {
    const reply = await this.#master.redis.call("DEL", PROBE_KEY).catch(() => null);
    if (typeof reply === "number") return "writable";
    return textOf(reply).startsWith("NOREPLICAS") ? "blocked" : "unknown";
  }

  /** A description for each server that is known to lose the write block in a restart. */
  get restartProblems(): readonly string[] {
    return this.#servers.flatMap((server) =>
      server.rewriteProblem === null ? [] : restartProblem(server, server.rewriteProblem),
    );
  }

  /** The addresses of the master and of the replicas that can be blocked. */
  get names(): readonly string[] {
    return this.#servers.map(({ redis }) => redis.name);
  }

  /** Returns the command lines that restore the old settings. `login` has the options that redis-cli needs to connect. */
  undoCommands(login: readonly string[]): (readonly string[])[] {
    return this.#servers.flatMap(({ redis: { address }, replicas, lag, rewriteProblem }) => {
      const config = [
        "redis-cli",
        "-h",
        address.host,
        "-p",
        String(address.port),
        ...login,
        "CONFIG",
      ];
      return [
        [...config, "SET", REPLICAS, String(replicas)],
        ...(lag === 0 ? [[...config, "SET", LAG, "0"]] : []),
        ...(rewriteProblem === null ? [[...config, "REWRITE"]] : []),
      ];
    });
  }

  /** Blocks writes and verifies the block. If that fails, the settings that this call changed are restored. */
  async apply(): Promise<void> {
    const master = this.#master.redis;
    // Check again, because Redis may have failed over while the operator was being asked to confirm.
    await master.requireMaster();
    try {
      const accepted = await unblockedWrites(master, async () => {
        // Replicas come first, so that a failover never finds the master blocked and its successor writable.
        for (const server of [...this.#replicas, this.#master]) {
          this.#changed.add(server);
          await block(server);
        }
      });
      if (accepted.length === 0) return;
      throw new ImportStopped(
        `cannot block writes: with ${REPLICAS} set, Redis ${master.name} still accepts ` +
          `${accepted.join(" and ")}. Redis before 6.2.7 has this fault.\n${ALTERNATIVES}`,
      );
    } catch (thrown) {
      await this.#restore();
      throw thrown;
    }
  }

  /**
   * Saves the current settings in the Redis configuration files, which before {@link apply} tests that they are writable.
   * Returns a description for each server where that fails.
   */
  async persist(): Promise<readonly string[]> {
    const problems: string[] = [];
    for (const server of this.#servers) {
      if (server.rewriteProblem !== null) continue;
      const reply = await server.redis.call("CONFIG", "REWRITE");
      if (isErrorReply(reply)) problems.push(restartProblem(server, reply.text));
    }
    return problems;
  }

  /** Ends the import if the block was lifted, or a failover happened, during the copy. */
  async verify(): Promise<void> {
    const { redis } = this.#master;
    await redis.requireMaster();
    if ((await unblockedWrites(redis, () => Promise.resolve())).length === 0) return;
    throw new ImportStopped(
      `Redis ${redis.name} accepts writes again, so the copy may be incomplete; find out what reset ${REPLICAS}`,
    );
  }

  close(): void {
    for (const { redis } of this.#replicas) redis.close();
  }

  get #servers(): readonly Server[] {
    return [this.#master, ...this.#replicas];
  }

  async #restore(): Promise<void> {
    for (const server of this.#changed) {
      if (server.wasBlocked) continue;
      try {
        await server.redis.require("CONFIG", "SET", REPLICAS, String(server.replicas));
        await server.redis.require("CONFIG", "SET", LAG, String(server.lag));
        this.#changed.delete(server);
      } catch (thrown) {
        // The caller reports the first failure, and prints the undo commands.
        if (!(thrown instanceof ImportStopped)) throw thrown;
      }
    }
  }
}

async function inspect(redis: Redis): Promise<Server> {
  const [replicas, lag] = [await setting(redis, REPLICAS), await setting(redis, LAG)];
  // Setting the current value tests the permission.
  await redis.require("CONFIG", "SET", REPLICAS, String(replicas));
  const isOurs = replicas >= OFFSET;
  return {
    redis,
    replicas: isOurs ? replicas - OFFSET : replicas,
    lag: lag === OFFSET ? 0 : lag,
    wasBlocked: isOurs && lag !== 0,
    rewriteProblem: await redis.rewriteProblem(),
  };
}

function restartProblem({ redis, replicas, lag }: Server, reason: string): string {
  const settings = `${REPLICAS} ${OFFSET + replicas}${lag === 0 ? ` and ${LAG} ${OFFSET}` : ""}`;
  return (
    `if Redis ${redis.name} restarts, it will grant locks again, because the block cannot be saved ` +
    `(${reason}); add ${settings} to its startup settings, or make sure that it never starts again`
  );
}

async function setting(redis: Redis, name: string): Promise<number> {
  const value = textOf(itemsOf(await redis.require("CONFIG", "GET", name))[1]);
  if (!/^\d+$/.test(value)) throw new ImportStopped(`Redis ${redis.name} has no setting ${name}`);
  return Number(value);
}

async function block({ redis, replicas, lag }: Server): Promise<void> {
  await redis.require("CONFIG", "SET", REPLICAS, String(OFFSET + replicas));
  if (lag === 0) await redis.require("CONFIG", "SET", LAG, String(OFFSET));
}

/**
 * Queues a transaction, calls `between`, and then tries each way to write. Returns the ways that Redis accepted. Any
 * error other than NOREPLICAS ends the import, because it proves nothing about other users.
 */
async function unblockedWrites(redis: Redis, between: () => Promise<void>): Promise<string[]> {
  const other = await Redis.open(redis.address);
  try {
    await other.require("MULTI");
    const queued = await other.call("DEL", PROBE_KEY);
    await between();
    const replies = [
      ["commands", await redis.call("DEL", PROBE_KEY)],
      ["scripts", await redis.call("EVAL", PROBE_SCRIPT, "1", PROBE_KEY)],
      ["queued transactions", isErrorReply(queued) ? queued : await other.call("EXEC")],
    ] as const;
    for (const [, reply] of replies) {
      if (!isErrorReply(reply) || reply.text.includes("NOREPLICAS")) continue;
      throw new ImportStopped(`Redis ${redis.name} rejected a test write: ${reply.text}`);
    }
    return replies.flatMap(([way, reply]) => (isErrorReply(reply) ? [] : [way]));
  } finally {
    other.close();
  }
}
