/** `paxlock restart`: one step of a rolling restart, for the node that systemd runs on this machine. */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { formatEndpoint } from "../../base/address.ts";
import type { ClusterView } from "../../commands/paxos/cluster-view.ts";
import { isBehind } from "../../commands/paxos/tolerance.ts";
import { VERSION } from "../../config/version.ts";
import { check } from "../check.ts";
import { withNode } from "../connection/cluster-client.ts";
import { NodeUnreachable, type NodeAddress, type NodeClient } from "../connection/node-client.ts";
import { PENDING, repeat, timeSinceFailure, timeSinceProgress } from "../connection/retry.ts";
import { addressOf } from "../connection/target.ts";
import { CommandFailed, EXIT, UsageError, warn } from "../output/complain.ts";
import { RESTART_COMMAND, RESTART_DEFAULTS } from "../commands/restart.ts";
import { STATUS_WAIT_MS } from "../commands/status.ts";
import { ownDuration, splitOptions } from "../own-options.ts";
import { askView, beforeStop, cannotServe, ownStatus } from "./status.ts";

const POLL_MS = 300;
const DAY_MS = 86_400_000;

export async function restart(argv: readonly string[]): Promise<void> {
  const split = splitOptions(argv, RESTART_COMMAND);
  const { own } = split;
  const unit = own.get("unit") ?? RESTART_DEFAULTS.unit;
  const otherwise = RESTART_DEFAULTS.timeoutMs;
  const timeoutMs = ownDuration(own, { name: "timeout", min: 1, max: DAY_MS, otherwise });
  // PAXLOCK_CONFIG is not used, because it usually names the administrator's file, which lists other machines.
  const config = own.get("config") ?? RESTART_DEFAULTS.config;
  const serve = ["--config", config, ...split.serve];

  if (process.getuid?.() !== 0) throw new CommandFailed("run paxlock restart as root");
  if (property(unit, "LoadState") !== "loaded")
    throw new UsageError(
      `systemd has no unit ${unit}; run this on a node's machine, or pass --unit`,
    );
  if (!existsSync(config))
    throw new UsageError(`${config} does not exist; pass the node's file as --config`);
  await check(serve);
  const address = addressOf({ ...split, serve });

  await awaitPermission(unit, address);
  process.stdout.write(`Restarting ${unit}.\n`);
  systemctl("restart", "--", unit);
  const { asked, nodes } = await awaitVoting(unit, address, timeoutMs);
  const version = nodes.find(({ node }) => node === asked)?.version;
  process.stdout.write(`Node ${asked} runs release ${version}, and has caught up.\n`);
  if (version !== VERSION)
    warn(`warning: this command is release ${VERSION}, so ${unit} starts another installation`);
}

function systemctl(...args: string[]): string {
  const { error, status, stdout, stderr } = spawnSync("systemctl", args, { encoding: "utf8" });
  if (error === undefined && status === 0) return stdout.trim();
  throw new CommandFailed(`systemctl ${args[0]} failed: ${error?.message ?? stderr.trim()}`);
}

function property(unit: string, name: string): string {
  return systemctl("show", `--property=${name}`, "--value", "--", unit);
}

/** Returns a function that prints each new reason for waiting. */
function reporter(): (reason: string) => typeof PENDING {
  let shown = "";
  return (reason) => {
    if (reason !== shown) process.stdout.write(`waiting: ${reason}\n`);
    shown = reason;
    return PENDING;
  };
}

/** Waits until the node may stop or has no process. A process that refuses connections may still vote. */
async function awaitPermission(unit: string, address: NodeAddress): Promise<void> {
  const [waitFor, limit] = [reporter(), timeSinceFailure()];
  const step = async (): Promise<typeof PENDING | null> => {
    const pid = property(unit, "MainPID");
    if (pid === "0") return null;
    try {
      const answering = await withNode(address, processIdOf, STATUS_WAIT_MS.default);
      // systemd may have replaced a process that keeps failing.
      if (pid !== property(unit, "MainPID")) return PENDING;
      if (answering !== undefined && answering !== pid) {
        throw new UsageError(
          `the node at ${formatEndpoint(address)} is not the main process of ${unit}; check --unit and --config`,
        );
      }
      await beforeStop({ address, timeoutMs: STATUS_WAIT_MS.default, json: false });
      return null;
    } catch (thrown) {
      if (!(thrown instanceof NodeUnreachable)) throw thrown;
      if (limit.allowsRetry()) return waitFor(thrown.message);
      throw new CommandFailed(
        `${thrown.message}. The node was not restarted. If paxlock status shows that the others keep their majority, run: systemctl restart ${unit}`,
        EXIT.unavailable,
      );
    }
  };
  await repeat(step, { pauseMs: POLL_MS });
}

/** Returns undefined if the user may not run INFO. */
async function processIdOf(client: NodeClient): Promise<string | undefined> {
  const info = await client.call("INFO", "server");
  return typeof info === "string" ? /^process_id:(\d+)/m.exec(info)?.[1] : undefined;
}

async function awaitVoting(unit: string, address: NodeAddress, ms: number): Promise<ClusterView> {
  const [waitFor, limit] = [reporter(), timeSinceProgress(ms)];
  const pid = property(unit, "MainPID");
  const advice = `Restart no other node, and see: journalctl -u ${unit}`;
  const step = async (): Promise<ClusterView | typeof PENDING> => {
    const outcome = await withNode(address, askIfVoting, STATUS_WAIT_MS.default).catch(
      (thrown: unknown) => {
        if (!(thrown instanceof NodeUnreachable)) throw thrown;
        return thrown.isRefused ? "the node is starting" : thrown.message;
      },
    );
    if (pid === "0" || pid !== property(unit, "MainPID"))
      throw new CommandFailed(`the node exited after its start. ${advice}`);
    if (typeof outcome !== "string") return outcome;
    if (limit.allowsRetry()) return waitFor(outcome);
    throw new CommandFailed(`timed out: ${outcome}. ${advice}`, EXIT.timedOut);
  };
  return repeat(step, { pauseMs: POLL_MS });
}

/** Returns the cluster's status once the node follows a leader in each of its groups, and otherwise the obstacle. */
async function askIfVoting(client: NodeClient): Promise<ClusterView | string> {
  const status = await ownStatus(client);
  const { node, diskFailure } = status;
  if (diskFailure !== "") return `the disk of node ${node} rejects writes: ${diskFailure}`;
  const obstacle = cannotServe(status);
  if (obstacle !== null) return obstacle;
  const view = await askView(client);
  const lagging = view.groups.find(({ members }) =>
    members.some((member) => member.node === node && (member.behind === null || isBehind(member))),
  );
  return lagging === undefined ? view : `node ${node} is catching up in group ${lagging.group}`;
}
