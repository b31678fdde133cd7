/**
 * The noisy tenant, in a process of its own so that it does not delay the measurements. Started by `tenants.ts` with
 * the name of a workload, a user and the ports of the nodes. Prints `ready`, starts at SIGUSR2 and runs until killed.
 */
import { once } from "node:events";
import { connect } from "node:net";
import { encodeCommand } from "../../test/support/resp-client.ts";
import { WORKLOADS } from "./workloads.ts";

const [name = "", user = "", ...ports] = process.argv.slice(2);
const workload = WORKLOADS.get(name);
if (workload === undefined) throw new Error(`unknown workload "${name}"`);

const pipelines = Array.from({ length: workload.connections }, (_, id) =>
  Buffer.from(workload.pipeline(id).map(encodeCommand).join(""), "latin1"),
);

/** Small pipelines are repeated on a timer: filling the kernel's buffers would only measure this process. */
const REPEAT_MS = 20;

function flood(port: number, pipeline: Buffer): void {
  const socket = connect({ port, host: "127.0.0.1", noDelay: true });
  socket.on("error", () => undefined).resume();
  socket.write(encodeCommand(["AUTH", user, user]));
  const send = (): void => {
    if (!socket.destroyed) socket.write(pipeline, () => setTimeout(send, REPEAT_MS));
  };
  if (pipeline.length > 0) send();
}

const alive = setInterval(() => undefined, 1_000);
const started = once(process, "SIGUSR2");
console.log("ready");
await started;
for (const [id, pipeline] of pipelines.entries()) {
  flood(Number(ports[id % ports.length]), pipeline);
  if (pipeline.length === 0) await new Promise((resolve) => setTimeout(resolve, 1));
}
process.once("SIGTERM", () => {
  clearInterval(alive);
  process.exit(0);
});
