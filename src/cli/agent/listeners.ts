/** Opens the sockets on which the agent accepts the application's connections. */
import { once } from "node:events";
import { lstatSync, unlinkSync } from "node:fs";
import { connect, createServer, type ListenOptions, type Server, type Socket } from "node:net";
import { formatEndpoint, isLoopback } from "../../base/address.ts";
import { errorMessage } from "../../base/error-message.ts";
import { CommandFailed } from "../output/complain.ts";
import { refuseRemote, type Entrance } from "./entrance.ts";

/** Thousands of connections arrive at once when an application starts. */
const BACKLOG = 4_096;

const MISSING_ADDRESS: readonly unknown[] = ["EADDRNOTAVAIL", "EAFNOSUPPORT"];

/** See sd_listen_fds(3). */
const FIRST_INHERITED_DESCRIPTOR = 3;

export class Listeners {
  onError: (error: Error) => void = () => undefined;
  readonly #servers: Server[] = [];
  #accept: (socket: Socket) => void = (socket) => socket.destroy();

  /** Passes the connections of systemd's sockets to `accept`, until the next call. Rejects like {@link open}. */
  async inherit(accept: (socket: Socket) => void, allowsRemote = true): Promise<void> {
    this.#accept = accept;
    try {
      if (this.#servers.length === 0)
        for (const fd of inheritedDescriptors()) await this.#listen({ fd });
      for (const bound of this.#servers.map((server) => server.address() ?? ""))
        if (typeof bound !== "string")
          refuseRemote({ hosts: [bound.address], port: bound.port, allowsRemote });
    } catch (thrown) {
      this.close();
      throw new CommandFailed(`cannot use a socket from systemd: ${errorMessage(thrown as Error)}`);
    }
  }

  /**
   * Uses the sockets that systemd has passed, if any, instead of the entrance's. Those stay open between two agents, and
   * may already have connections. Rejects with `CommandFailed`, and then leaves no socket open.
   */
  async open(entrance: Entrance, accept: (socket: Socket) => void): Promise<void> {
    if (hasInheritedSockets()) return this.inherit(accept, entrance.allowsRemote === true);
    this.#accept = accept;
    if ("path" in entrance) {
      const { path } = entrance;
      try {
        if (await isStaleSocket(path)) unlinkSync(path);
        await this.#listen({ path });
      } catch (thrown) {
        throw failure(path, "--unixsocket", thrown);
      }
      return;
    }
    let { port } = entrance;
    for (const [index, name] of entrance.hosts.entries()) {
      const host = name.replace(/^-/, "");
      try {
        const server = await this.#listen(host === "*" ? { port } : { host, port });
        const bound = server.address();
        if (typeof bound === "object") port = bound?.port ?? port;
      } catch (thrown) {
        const isOptional = host !== name && MISSING_ADDRESS.includes(codeOf(thrown));
        if (isOptional && (this.#servers.length > 0 || index + 1 < entrance.hosts.length)) continue;
        this.close();
        throw failure(formatEndpoint({ host, port }), "--port", thrown);
      }
    }
  }

  get addresses(): string[] {
    return this.#servers.map((server) => {
      const bound = server.address() ?? "a Unix socket from systemd";
      return typeof bound === "string"
        ? bound
        : formatEndpoint({ host: bound.address, port: bound.port });
    });
  }

  /** True if an outgoing connection has reached one of these listeners. */
  isPeerOf({ localAddress, remoteAddress = "", remotePort }: Socket): boolean {
    const isThisMachine = remoteAddress === localAddress || isLoopback(remoteAddress);
    return this.#servers.some((server) => {
      const bound = server.address() ?? "";
      if (typeof bound === "string" || bound.port !== remotePort) return false;
      const isWildcard =
        bound.address === "::" || (bound.address === "0.0.0.0" && !remoteAddress.includes(":"));
      return isWildcard ? isThisMachine : bound.address === remoteAddress;
    });
  }

  close(): void {
    for (const server of this.#servers.splice(0)) server.close();
  }

  async #listen(options: ListenOptions | { fd: number }): Promise<Server> {
    const server = createServer({ allowHalfOpen: true, noDelay: true, keepAlive: true }, (socket) =>
      this.#accept(socket),
    );
    await once(server.listen(options, BACKLOG), "listening");
    this.#servers.push(server.on("error", (error) => this.onError(error)));
    return server;
  }
}

export function hasInheritedSockets(): boolean {
  return inheritedDescriptors().length > 0;
}

function inheritedDescriptors(): number[] {
  const { LISTEN_PID: pid, LISTEN_FDS: count } = process.env;
  const length = pid === String(process.pid) ? Number(count) : 0;
  return Array.from({ length }, (_, index) => FIRST_INHERITED_DESCRIPTOR + index);
}

/** True for the socket file that a killed process has left behind. */
async function isStaleSocket(path: string): Promise<boolean> {
  if (lstatSync(path, { throwIfNoEntry: false })?.isSocket() !== true) return false;
  const socket = connect(path);
  const code = await once(socket, "connect").then(() => null, codeOf);
  socket.destroy();
  return code === "ECONNREFUSED";
}

function codeOf(thrown: unknown): string | undefined {
  return (thrown as NodeJS.ErrnoException).code;
}

function failure(address: string, option: string, thrown: unknown): CommandFailed {
  const problem =
    codeOf(thrown) === "EADDRINUSE"
      ? `it is in use; choose another ${option}`
      : errorMessage(thrown as Error);
  return new CommandFailed(`cannot listen on ${address}: ${problem}`);
}
