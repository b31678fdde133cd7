/**
 * Runs the pods of `docker/kubernetes.yaml` as local processes. Variables, the readiness probe and hooks come from the
 * manifest. Only addresses and paths are replaced, and a TCP proxy acts as the Service.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { get } from "node:https";
import type { AddressInfo, Socket } from "node:net";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { present } from "../../src/base/assert.ts";
import type { TlsFiles } from "../../src/base/tls-settings.ts";
import { printed } from "../sdk/printed.ts";
import { output } from "../sdk/projects.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { paxlockCommand } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { RespClient } from "../support/resp-client.ts";
import type { Labels } from "./manifest.ts";
import { imageVariables, nodeContainer, podVariables } from "./manifest.ts";

const PODS_MAX = 6;
const CONTAINER = nodeContainer();

type Ports = Readonly<Record<"client" | "http" | "peer" | "sentinel", number>>;

export class Pods {
  /** The content of the ConfigMap `paxlock-bootstrap`. */
  bootstrapMap: Labels = {};
  readonly #directory: string;
  readonly #ports: readonly Ports[];
  readonly #running = new Map<number, ManagedProcess>();
  readonly #commands: ManagedProcess[] = [];
  readonly #service = createServer((socket) => void this.#route(socket));
  #routed = 0;
  #password = "secret";

  private constructor(directory: string, ports: readonly Ports[]) {
    this.#directory = directory;
    this.#ports = ports;
    this.setSecret(this.#password);
    const { command, args = [] } = paxlockCommand([]);
    const paxlock = `exec ${[command, ...args].map((word) => `'${word}'`).join(" ")} "$@"`;
    mkdirSync(join(directory, "bin"));
    // The proxy probes a pod for each connection, so preStop need not sleep.
    for (const [name, script] of Object.entries({ paxlock, sleep: "" })) {
      writeFileSync(join(directory, "bin", name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    }
  }

  static async create(directory: string): Promise<Pods> {
    const ports: Ports[] = [];
    while (ports.length < PODS_MAX) {
      ports.push({
        client: await freePort(),
        http: await freePort(),
        peer: await freePort(),
        sentinel: await freePort(),
      });
    }
    const script = [
      ...printed("kubernetes.md", /^umask[^`]+/gm),
      ...printed("kubernetes.md", /^domain=[^`]+?(?=^kubectl)/gm),
      "cp ca.pem ca.crt",
    ]
      .join("")
      .replace("subjectAltName=", "$&IP:127.0.0.1,");
    await output({ command: "sh", args: ["-ec", script], cwd: directory });
    const pods = new Pods(directory, ports);
    await new Promise<void>((resolve) => pods.#service.listen(0, "127.0.0.1", resolve));
    return pods;
  }

  /** The files of the Secret `paxlock-tls`. */
  get tls(): TlsFiles {
    const file = (name: string): string => join(this.#directory, name);
    return { ca: file("ca.crt"), cert: file("tls.crt"), key: file("tls.key") };
  }

  start(ordinal: number, variables = podVariables(`paxlock-${ordinal}`, this.bootstrapMap)): void {
    const { args = ["serve"] } = CONTAINER;
    mkdirSync(this.#volume(ordinal), { recursive: true });
    writeFileSync(this.#passwordFile(ordinal), this.#password);
    const env = this.#localise(ordinal, variables);
    this.#running.set(ordinal, new ManagedProcess(paxlockCommand(args, env)));
  }

  /** Changes the Secret. The kubelet updates it in running containers, unless they mount it with `subPath`. */
  setSecret(password: string): void {
    this.#password = password;
    const mount = CONTAINER.volumeMounts?.find(({ name }) => name === "password");
    for (let ordinal = 1; ordinal <= PODS_MAX; ordinal += 1) {
      if (this.#running.has(ordinal) && mount?.subPath !== undefined) continue;
      writeFileSync(this.#passwordFile(ordinal), password);
    }
  }

  pod(ordinal: number): ManagedProcess {
    return present(this.#running.get(ordinal), "the pod has been started");
  }

  /** Runs a command with a pod's variables, like `kubectl exec`. */
  exec(
    ordinal: number,
    [program = "", ...args]: readonly string[],
    variables = podVariables(`paxlock-${ordinal}`),
  ): ManagedProcess {
    const PATH = `${join(this.#directory, "bin")}:${process.env["PATH"]}`;
    const { env = {} } = paxlockCommand([], { ...this.#localise(ordinal, variables), PATH });
    const command = new ManagedProcess({
      ...{ command: program, env, cwd: this.#directory },
      args: args.map((word) => this.#localAddresses(word)),
    });
    this.#commands.push(command);
    return command;
  }

  preStop(ordinal: number): ManagedProcess {
    return this.exec(ordinal, CONTAINER.lifecycle?.preStop?.exec?.command ?? []);
  }

  async stop(ordinal: number, signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
    await this.pod(ordinal).end(signal);
    this.#running.delete(ordinal);
  }

  async loseVolume(ordinal: number): Promise<void> {
    await this.stop(ordinal);
    rmSync(this.#volume(ordinal), { recursive: true });
  }

  async passes(ordinal: number, probe: "livenessProbe" | "readinessProbe"): Promise<boolean> {
    const path = CONTAINER[probe]?.httpGet?.path;
    const url = `https://127.0.0.1:${this.#portsOf(ordinal).http}${path}`;
    return new Promise((resolve) => {
      get(url, { ca: readFileSync(this.tls.ca) }, (response) =>
        resolve(response.resume().statusCode === 200),
      ).on("error", () => resolve(false));
    });
  }

  async untilReady(...ordinals: readonly number[]): Promise<void> {
    for (const ordinal of ordinals) {
      await this.pod(ordinal).until(async () => {
        await sleep(100);
        return (await this.passes(ordinal, "readinessProbe")) || null;
      });
    }
  }

  /** Connects to one pod and logs in. */
  async client(ordinal: number): Promise<RespClient> {
    const client = await RespClient.connect({ port: this.#portsOf(ordinal).client, tls: this.tls });
    await client.call("AUTH", this.#password);
    return client;
  }

  files(ordinal: number): string[] {
    return readdirSync(this.#volume(ordinal));
  }

  peerAddress(ordinal: number): string {
    return `127.0.0.1:${this.#portsOf(ordinal).peer}`;
  }

  describe(): string {
    return [...this.#running].map(([at, pod]) => `paxlock-${at}: ${pod.describe()}`).join("\n");
  }

  async destroy(): Promise<void> {
    this.#service.close();
    for (const each of [...this.#running.values(), ...this.#commands]) {
      if (each.exit === null) await each.end("SIGKILL");
    }
  }

  async #route(socket: Socket): Promise<void> {
    socket.on("error", () => undefined);
    const ordinals = [...this.#running.keys()];
    for (let tried = 0; tried < ordinals.length; tried += 1) {
      const ordinal = ordinals[(this.#routed += 1) % ordinals.length] ?? 0;
      if (!(await this.passes(ordinal, "readinessProbe"))) continue;
      pipeline(socket, connect(this.#portsOf(ordinal).client, "127.0.0.1"), socket, () => null);
      return;
    }
    socket.destroy();
  }

  #localise(ordinal: number, variables: Labels): Labels {
    const { client, http, sentinel } = this.#portsOf(ordinal);
    const entries = Object.entries({ ...imageVariables(), ...variables });
    return {
      ...Object.fromEntries(entries.map(([name, value]) => [name, this.#localAddresses(value)])),
      PAXLOCK_DIR: this.#volume(ordinal),
      PAXLOCK_REQUIREPASS_FILE: this.#passwordFile(ordinal),
      PAXLOCK_BIND: "127.0.0.1",
      ...("PAXLOCK_PEERS" in variables
        ? {
            PAXLOCK_PEER_BIND: this.peerAddress(ordinal),
            PAXLOCK_ANNOUNCE_HOST: "127.0.0.1",
            PAXLOCK_TLS_PORT: String(client),
            PAXLOCK_HTTPS_PORT: String(http),
            PAXLOCK_SENTINEL_PORT: String(sentinel),
          }
        : {}),
    };
  }

  #localAddresses(text: string): string {
    const { port } = this.#service.address() as AddressInfo;
    return text
      .replace("/etc/paxlock-tls", this.#directory)
      .replaceAll(/paxlock-(\d)\.paxlock-nodes:16379/g, (_, n) => this.peerAddress(Number(n)))
      .replaceAll("paxlock:6379", `127.0.0.1:${port}`);
  }

  #portsOf(ordinal: number): Ports {
    return present(this.#ports[ordinal - 1], "the ordinal is in range");
  }

  #passwordFile(ordinal: number): string {
    return join(this.#directory, `password-${ordinal}`);
  }

  #volume(ordinal: number): string {
    return join(this.#directory, `data-paxlock-${ordinal}`);
  }
}
