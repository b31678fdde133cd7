/** `paxlock kubernetes`: the commands that the pods of the Helm chart run. */
import { lookup } from "node:dns/promises";
import { setTimeout as sleep } from "node:timers/promises";
import type { Millis } from "../../base/ids.ts";
import { hasData } from "../../node/auto-join.ts";
import { createLog, streamSink } from "../../node/log.ts";
import { withCluster } from "../connection/cluster-client.ts";
import type { NodeAddress } from "../connection/node-client.ts";
import { repeat, timeSinceProgress } from "../connection/retry.ts";
import { addressOf } from "../connection/target.ts";
import { CommandFailed, UsageError } from "../output/complain.ts";
import { KUBERNETES_COMMAND } from "../commands/kubernetes.ts";
import { STATUS_WAIT_MS } from "../commands/status.ts";
import { loadProcessConfiguration, splitOptions, type SplitOptions } from "../own-options.ts";
import { podApi } from "./api.ts";
import { podAt, removeSurplus } from "./members.ts";
import { persist } from "./persist.ts";
import type { SyncSettings } from "./settings.ts";
import { StopHook } from "./stop-hook.ts";
import { prepareVolume } from "./volume.ts";

/** The time in which the Service stops sending new clients to a terminating pod. */
const ENDPOINT_REMOVAL_MS: Millis = 5_000;

const API_RETRY_MS: Millis = 1_000;

const print = (text: string): void => void process.stdout.write(`${text}\n`);

export async function kubernetes(argv: readonly string[]): Promise<void> {
  const options = splitOptions(argv, KUBERNETES_COMMAND);
  const [action, settings] = options.operands;
  if (action === "serve" && settings === undefined) return serve(options);
  if (action === "before-stop" && settings === undefined) return beforeStop(options);
  if ((action === "sync" || action === "watch") && settings !== undefined)
    return sync(action, settings);
  throw new UsageError(
    "usage: paxlock kubernetes serve | before-stop | sync SETTINGS | watch SETTINGS",
  );
}

async function serve(options: SplitOptions): Promise<void> {
  const api = podApi();
  const configuration = loadProcessConfiguration(options.serve);
  const { logFormat: format, logLevel: level } = configuration;
  const log = createLog({ format, level, terminal: false, sink: streamSink(process.stdout) });
  await repeat(async () => prepareVolume(api, configuration, (text) => log.warn(text)), {
    pauseMs: API_RETRY_MS,
    limit: timeSinceProgress(),
  });
  await (await import("../serve.ts")).serve([...options.serve, "--bootstrap", "no"]);
}

/** Kubernetes stops a pod whose hook fails, so every failure is retried. */
async function beforeStop(options: SplitOptions): Promise<void> {
  const api = podApi();
  const { peerAddress, directory } = loadProcessConfiguration(options.serve);
  const pod = podAt(peerAddress);
  const { tryToStop } = await import("../admin/status.ts");
  // The password and the CA may change while the hook waits.
  const addressAt = (host: string): NodeAddress => {
    try {
      return addressOf({ ...options, own: new Map([["host", host]]) });
    } catch (thrown) {
      throw thrown instanceof UsageError ? new CommandFailed(thrown.message) : thrown;
    }
  };
  const hook = new StopHook(api, pod, {
    removeSurplus: async (replicas) =>
      withCluster(addressAt(pod.set), async (cluster) =>
        removeSurplus(async (...words) => cluster.request(...words), pod.set, replicas),
      ),
    tryToStop: async () =>
      tryToStop({ address: addressAt("127.0.0.1"), timeoutMs: STATUS_WAIT_MS.default }),
    isServiceGone: async () =>
      lookup(pod.set).then(
        () => false,
        (thrown: unknown) => (thrown as NodeJS.ErrnoException).code === "ENOTFOUND",
      ),
  });
  if (!hasData(directory)) return;
  await sleep(ENDPOINT_REMOVAL_MS);
  await persist(async () => hook.obstacle(), print);
}

async function sync(action: "sync" | "watch", json: string): Promise<void> {
  const api = podApi();
  // As process 1 of its container, the command would ignore the signal.
  process.on("SIGTERM", () => process.exit(1));
  const { Sync } = await import("./sync.ts");
  const work = new Sync(api, JSON.parse(json) as SyncSettings, print);
  await (action === "sync" ? work.run() : work.watch());
}
