/**
 * The noisy tenant, in a process of its own so that it does not delay the measurements. Started by `tenants.ts` with
 * the name of a workload, a user and the ports of the nodes. Prints `ready`, starts at SIGUSR2 and runs until killed.
 */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { encodeCommand } from "../../test/support/resp-client.ts";
import { WATCHED, WORKLOADS } from "./workloads.ts";

const [name = "", user = "", ...ports] = process.argv.slice(2);
const workload = WORKLOADS.get(name);
if (workload === undefined) throw new Error(`unknown workload "${name}"`);

const pipelines = Array.from({ length: workload.connections }, (_, id) =>
  Buffer.from(workload.pipeline(id).map(encodeCommand).join(""), "latin1"),
);

/** Small pipelines are repeated on a timer: filling the kernel's buffers would only measure this process. */
const REPEAT_MS = 20;

/** Further connections are opened one per millisecond. */
const CONNECTED_AT_ONCE = 51;

const pauseMs = workload.pauseMs ?? REPEAT_MS;

function logIn(id: number): Socket {
  const socket = connect({
    port: Number(ports[id % ports.length]),
    host: "127.0.0.1",
    noDelay: true,
  });
  socket.on("error", () => undefined).resume();
  socket.write(encodeCommand(["AUTH", user, user]));
  return socket;
}

function flood(socket: Socket, pipeline: Buffer): void {
  const send = (): void => {
    if (!socket.destroyed) socket.write(pipeline, () => setTimeout(send, pauseMs));
  };
  if (pipeline.length > 0) send();
}

/** Answers each reply, starting with that of AUTH, with the next LOCK.WATCH. */
function watch(socket: Socket): void {
  let version = "0";
  socket.on("data", (reply: Buffer) => {
    version = /^\*2\r\n:(\d+)/.exec(reply.toString("latin1"))?.[1] ?? version;
    socket.write(encodeCommand(["LOCK.WATCH", WATCHED, version]));
  });
}

const alive = setInterval(() => undefined, 1_000);
const started = once(process, "SIGUSR2");
const { count = 0, commands = [] } = workload.listeners ?? {};
for (let id = 0; id < count; id += 1) {
  const socket = logIn(id);
  socket.write(commands.map(encodeCommand).join(""), "latin1");
  await once(socket, "data");
}
for (let id = 0; id < (workload.watchers ?? 0); id += 1) {
  const socket = logIn(id);
  watch(socket);
  await once(socket, "data");
}
console.log("ready");
await started;
for (const [id, pipeline] of pipelines.entries()) {
  flood(logIn(id), pipeline);
  if (id >= CONNECTED_AT_ONCE) await new Promise((resolve) => setTimeout(resolve, 1));
}
process.once("SIGTERM", () => {
  clearInterval(alive);
  process.exit(0);
});
