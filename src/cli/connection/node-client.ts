/**
 * A minimal RESP2 client for CLI commands. It sends one request at a time, each with a timeout. Strings are
 * latin-1.
 *
 * The CLI avoids `ioredis` here because loading it takes longer than starting Node, and containers run
 * `paxlock status --quick` every 5 seconds as a health check.
 */
import { connect, type Socket } from "node:net";
import { connect as connectTls, TLSSocket, type ConnectionOptions } from "node:tls";
import { classify } from "../../admin/errors.ts";
import { formatEndpoint, type Endpoint } from "../../base/address.ts";
import { errorMessage } from "../../base/error-message.ts";
import { toBytes } from "../../config/values.ts";
import {
  CLIENT_REPLY_BYTES_MAX,
  isErrorReply,
  parseReply,
  type ClientReply,
} from "../../resp/reply-parser.ts";
import { Unavailable } from "../output/complain.ts";
import { outageCause } from "./outage-cause.ts";
import { tlsFailure } from "./tls-failure.ts";

export interface NodeAddress {
  readonly host: string;
  readonly port: number;
  /** Tried in order if the node cannot be reached. */
  readonly fallbacks?: readonly Endpoint[];
  /** Omit it for the default user. */
  readonly user?: string | undefined;
  /** True if `user` is first tried as the password of the default user, for `redis://password@host`. */
  readonly userMayBePassword?: boolean;
  /** An empty password is sent only if `user` is set. */
  readonly password: string;
  /** The option that supplied the password, which a failed login names. */
  readonly passwordSource?: string;
  /** Omit it for a plaintext connection. */
  readonly tls?: ConnectionOptions | undefined;
  /** Runs on the connection before the password is sent, and withholds it by rejecting with {@link NodeUnreachable}. */
  readonly beforeLogin?: (client: NodeClient) => Promise<void>;
}

/** Moves the first endpoint to the end. A retry needs this, because a node that is cut off or not a member still replies. */
export function rotated(address: NodeAddress): NodeAddress {
  const { host, port, fallbacks: [next, ...others] = [] } = address;
  if (next === undefined) return address;
  return { ...address, ...next, fallbacks: [...others, { host, port }] };
}

interface Cause {
  readonly isRefused?: boolean;
  readonly hasNoData?: boolean;
  readonly codes?: readonly string[];
}

/** A connection or its login has failed. The message is for the user. */
export class NodeUnreachable extends Unavailable {
  override readonly name = "NodeUnreachable";
  /** True if nothing listens at the address, or the node rejects the login. */
  readonly isRefused: boolean;
  /** True if the node is waiting for a node ID, and so has no vote. */
  readonly hasNoData: boolean;
  /** The error codes of the nodes that replied, such as `WRONGPASS`. */
  readonly codes: readonly string[];

  constructor(message: string, { isRefused = false, hasNoData = false, codes = [] }: Cause = {}) {
    super(message);
    this.isRefused = isRefused;
    this.hasNoData = hasNoData;
    this.codes = codes;
  }
}

/** Returns the failure for an error reply. */
export function rejection(endpoint: Endpoint, text: string): NodeUnreachable {
  const { kind } = classify({ text });
  return new NodeUnreachable(`${formatEndpoint(endpoint)}: ${text}`, {
    isRefused: kind === "login-failed" || kind === "no-permission",
    hasNoData: kind === "no-data",
    codes: [errorCode(text)],
  });
}

/** A password can come from a flag, the environment, a file or a URL, and one of them overrides the others. */
export function withPasswordSource(text: string, source = ""): string {
  return source !== "" && text.includes("WRONGPASS")
    ? `${text} (the password comes from ${source})`
    : text;
}

export function errorCode(text: string): string {
  return text.split(" ", 1)[0] ?? "";
}

interface Waiting {
  readonly resolve: (reply: ClientReply) => void;
  readonly reject: (reason: Error) => void;
}

/** A connection to one node. The caller must close it. */
export class NodeClient {
  /** The address of the connected node. */
  readonly endpoint: Endpoint;
  readonly #socket: Socket;
  readonly #timeoutMs: number;
  #input = "";
  readonly #waiting: Waiting[] = [];
  #failure: Error | null = null;

  private constructor(socket: Socket, endpoint: Endpoint, timeoutMs: number) {
    this.endpoint = endpoint;
    this.#socket = socket;
    this.#timeoutMs = timeoutMs;
    socket.setNoDelay(true);
    socket.on("data", (chunk) => {
      this.#receive(chunk.toString("latin1"));
    });
    socket.on("error", (error) => {
      this.#fail(new Error(tlsFailure(error.message) ?? error.message));
    });
    socket.on("close", () => {
      // A TLS port closes the connection of a client without TLS, and sends no reply.
      const hint =
        socket instanceof TLSSocket || socket.bytesRead > 0
          ? ""
          : "; if its port uses TLS, give a rediss:// address";
      this.#fail(new Error(`the node closed the connection${hint}`));
    });
  }

  /** Connects to the first node that can be reached and logs in; rejects with {@link NodeUnreachable}. */
  static async open(address: NodeAddress, timeoutMs: number): Promise<NodeClient> {
    const endpoints = [address, ...(address.fallbacks ?? [])];
    const failures: string[] = [];
    const codes: string[] = [];
    let [isRefused, hasNoData] = [true, true];
    for (const { host, port } of endpoints) {
      let client: NodeClient | null = null;
      try {
        client = await NodeClient.#openOne({ ...address, host, port }, timeoutMs);
        // A stopped process still accepts connections. Any reply shows that the node is running.
        if (failures.length < endpoints.length - 1) await client.call("PING");
        return client;
      } catch (thrown) {
        if (!(thrown instanceof NodeUnreachable)) throw thrown;
        client?.close();
        const where = client === null ? "" : `${formatEndpoint(client.endpoint)}: `;
        failures.push(where + thrown.message);
        codes.push(...thrown.codes);
        isRefused &&= thrown.isRefused;
        hasNoData &&= thrown.hasNoData;
      }
    }
    throw new NodeUnreachable(failures.join(" | "), { isRefused, hasNoData, codes });
  }

  static async #openOne(address: NodeAddress, timeoutMs: number): Promise<NodeClient> {
    const { host, port, user, password, tls } = address;
    const socket = tls === undefined ? connect({ host, port }) : connectTls({ ...tls, host, port });
    await new Promise<void>((resolve, reject) => {
      const timer = setTimeout(() => {
        socket.destroy();
        reject(
          new NodeUnreachable(`no reply from ${formatEndpoint(address)} within ${timeoutMs} ms`),
        );
      }, timeoutMs);
      socket.once(tls === undefined ? "connect" : "secureConnect", () => {
        clearTimeout(timer);
        resolve();
      });
      socket.once("error", (error: NodeJS.ErrnoException) => {
        clearTimeout(timer);
        const isRefused = error.code === "ECONNREFUSED";
        reject(new NodeUnreachable(connectFailure(address, error), { isRefused }));
      });
    });
    socket.removeAllListeners("error");
    const client = new NodeClient(socket, { host, port }, timeoutMs);
    if (password === "" && user === undefined) return client;
    try {
      await address.beforeLogin?.(client);
      if (
        address.userMayBePassword === true &&
        !isErrorReply(await client.call("AUTH", toBytes(user ?? "")))
      )
        return client;
      const reply = await client.call(
        "AUTH",
        ...(user === undefined ? [] : [toBytes(user)]),
        password,
      );
      // A server without AUTH quotes the arguments of the unknown command.
      if (isErrorReply(reply)) {
        const text = reply.text.replace(/, with args .*/s, "");
        throw rejection(address, withPasswordSource(text, address.passwordSource));
      }
    } catch (thrown) {
      client.close();
      throw thrown;
    }
    return client;
  }

  /** Sends one request. Returns an error reply as a value, and rejects with {@link NodeUnreachable} after a timeout. */
  async call(...args: readonly string[]): Promise<ClientReply> {
    if (this.#failure !== null) throw new NodeUnreachable(this.#failure.message);
    this.#send(args);
    let timer: NodeJS.Timeout | undefined;
    try {
      return await new Promise<ClientReply>((resolve, reject) => {
        timer = setTimeout(() => {
          this.#fail(new Error(`no reply within ${this.#timeoutMs} ms`));
        }, this.#timeoutMs);
        this.#waiting.push({ resolve, reject });
      });
    } catch (thrown) {
      const cause = this.#mayBeDelayed(args) ? await outageCause(this.endpoint) : "";
      throw new NodeUnreachable(
        (thrown instanceof Error ? thrown.message : String(thrown)) + cause,
      );
    } finally {
      clearTimeout(timer);
    }
  }

  /** Sends the last request, and returns the socket, whose next bytes are the reply. */
  stream(...args: readonly string[]): Socket {
    this.#socket.removeAllListeners("data").pause();
    this.#send(args);
    return this.#socket;
  }

  /** True when requests may still be sent. */
  get isOpen(): boolean {
    return this.#failure === null;
  }

  close(): void {
    this.#fail(new Error("the connection is closed"));
  }

  #send(args: readonly string[]): void {
    const parts = args.map((text) => `$${text.length}\r\n${text}\r\n`);
    this.#socket.write(Buffer.from(`*${args.length}\r\n${parts.join("")}`, "latin1"));
  }

  /** True if the peer may be an agent that has delayed the connection's first request. */
  #mayBeDelayed([name = ""]: readonly string[]): boolean {
    const socket = this.#socket;
    return !(socket instanceof TLSSocket) && socket.bytesRead === 0 && !/^paxos\./i.test(name);
  }

  #receive(text: string): void {
    this.#input += text;
    if (this.#input.length > CLIENT_REPLY_BYTES_MAX) {
      this.#fail(new Error("the reply is too long to come from a Paxlock node"));
      return;
    }
    while (this.#waiting.length > 0) {
      const parsed = parseReply(this.#input);
      if (parsed === null) return;
      if (parsed === "malformed") {
        this.#fail(new Error("the reply is not RESP, so this is not a Paxlock node"));
        return;
      }
      this.#input = this.#input.slice(parsed.end);
      this.#waiting.shift()?.resolve(parsed.reply);
    }
  }

  #fail(reason: Error): void {
    if (this.#failure !== null) return;
    this.#failure = reason;
    this.#socket.destroy();
    for (const { reject } of this.#waiting.splice(0)) reject(reason);
  }
}

function connectFailure(address: NodeAddress, error: NodeJS.ErrnoException): string {
  switch (String(error.code)) {
    case "ECONNREFUSED":
      return (
        `no node answers at ${formatEndpoint(address)}; check that it is running and that --host ` +
        "and --port are correct"
      );
    case "ENOTFOUND":
    case "EAI_AGAIN":
      return `cannot resolve the host name ${address.host}`;
    default:
      return `${formatEndpoint(address)} cannot be reached: ${tlsFailure(error.message) ?? errorMessage(error)}`;
  }
}
