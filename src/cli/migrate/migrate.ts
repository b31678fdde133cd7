/** `paxlock migrate`: moves the locks of a running fleet between Redis and a tenant. See `README.md`. */
import { randomBytes } from "node:crypto";
import { formatEndpoint } from "../../base/address.ts";
import type { MigrationPhase } from "../../base/migration.ts";
import { patternWarnings } from "../../config/key-patterns.ts";
import { toBytes } from "../../config/values.ts";
import { splitPatterns } from "../../machine/keyspace/pattern-list.ts";
import { MIGRATE_COMMAND, MIGRATE_PAUSE_MS, MIGRATE_WATCH_MS } from "../commands/migrate.ts";
import { withCluster } from "../connection/cluster-client.ts";
import { PENDING, repeat } from "../connection/retry.ts";
import { addressOf } from "../connection/target.ts";
import { keyText } from "../import/report.ts";
import { sourceOf } from "../import/source-address.ts";
import { CommandFailed, UsageError, warn } from "../output/complain.ts";
import { ownDuration, splitOptions } from "../own-options.ts";
import { finish, finishWithoutRedis, prepare } from "./ends.ts";
import { findOpenings, lowerFence } from "./fence.ts";
import { LockKeys } from "./lock-keys.ts";
import { moveToPaxlock, moveToRedis } from "./moves.ts";
import { print, type Options } from "./run.ts";
import { Source } from "./source.ts";
import { Tenant, type Plan, type State } from "./tenant.ts";

const ACTIONS = { move: moveToPaxlock, back: moveToRedis, finish };

/** For each phase of a pause, the one to which it returns. */
const RETURNS: Partial<Record<MigrationPhase, MigrationPhase>> = {
  "leaving-redis": "redis",
  draining: "paxlock",
  "leaving-paxlock": "paxlock",
};

export async function migrate(argv: readonly string[]): Promise<void> {
  const split = splitOptions(argv, MIGRATE_COMMAND);
  const { own } = split;
  const [action = "", name = "", url] = split.operands;
  const isKnown = ["prepare", "status", ...Object.keys(ACTIONS)].includes(action);
  if (
    !isKnown ||
    name === "" ||
    (url === undefined) !== (action === "status" || own.has("without-redis"))
  )
    throw new UsageError(
      `usage: ${MIGRATE_COMMAND.usage}; only status and --without-redis take no URL`,
    );
  for (const [option, actions] of Object.entries(ONLY_WITH))
    if (own.has(option) && !actions.includes(action))
      throw new UsageError(`--${option} is only for ${actions.join(" and ")}`);
  const options: Options = {
    watchMs: ownDuration(own, { name: "watch", ...MIGRATE_WATCH_MS }),
    pauseMs: ownDuration(own, { name: "max-pause", ...MIGRATE_PAUSE_MS }),
    has: (flag) => own.has(flag),
  };
  const match = own.has("match") ? patternsOf(own.get("match") ?? "") : null;
  if (url?.replace(/^.*@/s, "").includes(","))
    throw new UsageError(
      "the locks of several Redlock servers cannot be moved, because no server has them all; see the manual for other methods",
    );
  const redis = url === undefined ? null : sourceOf(url, own);

  await withCluster(addressOf(split), async (cluster) => {
    const tenant = new Tenant(cluster, toBytes(name));
    const state = await (action === "status" ? tenant.read() : outsidePause(tenant));
    if (redis === null) {
      if (action === "status" || state === null) return print(statusText(name, state));
      return finishWithoutRedis(tenant, state, options);
    }
    const address = formatEndpoint(redis.address);
    const plan =
      action === "prepare"
        ? newPlan(state, { address, db: redis.db, match }, options)
        : state?.plan;
    if (plan === undefined)
      throw new CommandFailed("the tenant has no migration; first run paxlock migrate prepare");
    if ((redis.db ?? plan.db) !== plan.db)
      throw new CommandFailed(`the migration was prepared for database ${plan.db} of Redis`);
    await Source.use(redis.address, { plan, owner: tenant.owner }, async (source) => {
      if (own.has("allow-unsaved")) source.forgoSaving();
      source.savedOpenings = async () => {
        const { phase, plan: present = plan } = tenant.state ?? {};
        return phase === "redis" || phase === "restored" ? findOpenings(source, present) : [];
      };
      try {
        if (action === "prepare" || state === null)
          return await prepare({ tenant, source, options });
        const isPrepared = await source.isPrepared();
        if (state.phase === "done" && (action !== "finish" || !isPrepared)) {
          if (action === "back")
            throw new CommandFailed("the migration is finished, so the locks cannot move back");
          return print(statusText(name, state));
        }
        if (!isPrepared && !(address === plan.address && state.phase !== "redis"))
          throw new CommandFailed(
            `Redis ${address} has no users of this migration, which was prepared on ${plan.address}. ${state.phase === "redis" ? "If it has lost them in a restart, repeat paxlock migrate prepare" : "If that server is gone, run paxlock migrate finish --without-redis"}`,
          );
        await ACTIONS[action as keyof typeof ACTIONS]({ tenant, source, state, options });
      } catch (thrown) {
        throw thrown instanceof CommandFailed && tenant.hasClaimed
          ? await giveUp(tenant, source, thrown)
          : thrown;
      }
    });
  });
}

const ONLY_WITH = {
  match: ["prepare"],
  managed: ["prepare"],
  watch: ["move"],
  "without-redis": ["finish"],
  "max-pause": ["move", "back"],
};

const FENCE_STANDS =
  "The fence may still stand, so a restart of Redis could lose locks. Remove it with paxlock migrate back, or complete the move";

const FENCE_UNSAVED =
  "A move back has not ended, so a restart of Redis could lift the fence. Repeat it, or run paxlock migrate move";

function patternsOf(list: string): string[] {
  const patterns = splitPatterns(toBytes(list));
  if (patterns.length === 0) throw new UsageError("--match names no pattern");
  for (const warning of patternWarnings(list)) warn(`--match: ${warning}`);
  void new LockKeys(patterns);
  return patterns;
}

function newPlan(
  state: State | null,
  given: { readonly address: string; readonly db: number | null; readonly match: string[] | null },
  { has }: Options,
): Plan {
  const earlier = state?.plan;
  const match = given.match ?? earlier?.match;
  if (match === undefined)
    throw new UsageError("name the locks with --match; paxlock assess lists their patterns");
  return {
    id: earlier?.id ?? `paxlock-${randomBytes(4).toString("hex")}`,
    address: given.address,
    db: given.db ?? earlier?.db ?? 0,
    match,
    isManaged: has("managed") || earlier?.isManaged === true,
    fenced: earlier?.fenced ?? [],
  };
}

/** The cluster ends every pause by its deadline. */
async function outsidePause(tenant: Tenant): Promise<State | null> {
  const step = async (): Promise<State | null | typeof PENDING> => {
    const state = await tenant.read();
    return state !== null && state.phase in RETURNS ? PENDING : state;
  };
  return repeat(step, { pauseMs: 100 });
}

/** Ends this command's pause and claim before their deadline. Returns the failure, with the side that has the locks. */
async function giveUp(
  tenant: Tenant,
  source: Source,
  failure: CommandFailed,
): Promise<CommandFailed> {
  const cause = failure.message.startsWith("STALE")
    ? "the pause took longer than --max-pause, or another command has taken over"
    : failure.message;
  let outcome = "Run paxlock migrate status to see which side has the locks";
  try {
    const state = await tenant.read();
    if (state?.owner === tenant.owner)
      await tenant.set(RETURNS[state.phase] ?? state.phase, { isLast: true });
    if (tenant.state === null) return failure;
    const { phase, owner, login, plan } = tenant.state;
    outcome = sideText(phase);
    if (phase === "redis" && owner === "" && plan.fenced.length > 0) {
      outcome += `. ${FENCE_STANDS}`;
      // This fails if a later command has closed the connections.
      await source.requireSameRoles();
      await tenant.set("redis");
      await source.stopOtherCommands();
      await lowerFence(source, plan);
      await tenant.set("redis", { plan: { ...plan, fenced: [] }, isLast: true });
      outcome = sideText(phase);
    } else if (phase === "paxlock" && owner === "" && login !== "") {
      outcome += `. ${FENCE_UNSAVED}`;
      await source.requireSameRoles();
      await tenant.set("paxlock", { login: "" });
      await source.save();
      await tenant.set("paxlock", { isLast: true });
      outcome = sideText(phase);
    }
  } catch (thrown) {
    if (!(thrown instanceof CommandFailed)) throw thrown;
  }
  return new CommandFailed(`${cause}. ${outcome}. You can repeat the command`, failure.exitCode);
}

function sideText(phase: MigrationPhase): string {
  if (phase in RETURNS) return "The locks are moving";
  if (phase === "restored")
    return "The cluster was restored, so the agents use neither side until you run paxlock migrate back";
  if (phase === "done") return "The locks are in Paxlock, and the migration is finished";
  return `The locks are in ${phase === "redis" ? "Redis" : "Paxlock"}`;
}

function statusText(name: string, state: State | null): string {
  if (state === null) return `The tenant ${name} has no migration.`;
  const { address, db, match, fenced, isManaged } = state.plan;
  const users = [...new Set(fenced.map(([user]) => keyText(user)))].join(", ");
  return [
    `${sideText(state.phase)}.${state.owner === "" ? "" : " A command is running, or was interrupted."}`,
    ...(state.phase === "redis" && state.owner === "" && users !== "" ? [`${FENCE_STANDS}.`] : []),
    ...(state.phase === "paxlock" && state.owner === "" && state.login !== "" && !isManaged
      ? [`${FENCE_UNSAVED}.`]
      : []),
    `Redis: ${address}, database ${db}`,
    `Keys: ${match.map(keyText).join(", ")}`,
    ...(isManaged ? [] : [`Fenced users: ${users === "" ? "none" : users}`]),
  ].join("\n");
}
