/** Connects to a peer: opens the socket, sets up TLS if configured, then runs the dialer's side of the handshake. */
import type { Socket } from "node:net";
import { connect, isIP } from "node:net";
import { connect as connectTls } from "node:tls";
import { parseEndpoint, type Endpoint } from "../base/address.ts";
import { assert } from "../base/assert.ts";
import type { Millis, NodeId } from "../base/ids.ts";
import type { Identity, Refusal } from "./handshake.ts";
import { encodeHandshake, HandshakeReader, versionProblem } from "./handshake.ts";
import type { Lookup } from "./lookup.ts";
import type { TlsMaterial } from "./tls.ts";

/** Decides whether to accept `other`. `done` may be called asynchronously if a disk write is needed. */
export type Check = (
  other: Identity,
  call: { readonly expected: NodeId; readonly called: NodeId },
  done: (refusal: Refusal | null) => void,
) => void;

export interface DialOptions {
  readonly self: Identity;
  readonly expected: NodeId;
  /** `host:port`. A host name is resolved on every dial, because its address may change after a restart. */
  readonly address: string;
  readonly tls: TlsMaterial | null;
  readonly handshakeMs: Millis;
  readonly check: Check;
  readonly lookup: Lookup;
  /**
   * Sends a line end if the other side stays silent, which makes a client port reveal itself with an error reply. It
   * would corrupt a link, so it is only for probes.
   */
  readonly nudges?: boolean;
}

export type DialOutcome =
  /** `rest` holds the bytes received after the handshake. The socket has no listeners. */
  | {
      readonly kind: "linked";
      readonly socket: Socket;
      readonly other: Identity;
      readonly rest: Uint8Array;
    }
  /** Both nodes accept each other. The other node dials back, unless either has an empty data directory. */
  | { readonly kind: "knocked" }
  | { readonly kind: "refused-there"; readonly code: string; readonly reason: string }
  | { readonly kind: "refused-here"; readonly refusal: Refusal }
  /** There was no response, for example because the node is starting. `problem` gives the cause and the remedy. */
  | { readonly kind: "unreachable"; readonly problem: string }
  /** The response was not a valid handshake. `problem` completes a sentence that starts with the node's name. */
  | { readonly kind: "strange"; readonly code: StrangeCode; readonly problem: string };

type StrangeCode = "version" | "protocol" | "tls";

const BOTH_TLS =
  "give all nodes --peer-tls-cert, --peer-tls-key and --peer-tls-ca, or none of them";

const RUNNING = "is it running at that address?";

/** One outgoing connection attempt. `done` is called once, asynchronously, unless the attempt is aborted. */
export class Dial {
  readonly #options: DialOptions;
  readonly #done: (outcome: DialOutcome) => void;
  readonly #socket: Socket;
  readonly #endpoint: Endpoint;
  readonly #reader = new HandshakeReader();
  readonly #deadline: NodeJS.Timeout;
  #connected = false;
  #over = false;

  constructor(options: DialOptions, done: (outcome: DialOutcome) => void) {
    this.#options = options;
    this.#done = done;
    const parsed = parseEndpoint(options.address);
    assert(parsed.ok, "addresses of peers are checked where they come from");
    const { host, port } = parsed.endpoint;
    this.#endpoint = parsed.endpoint;
    const { tls } = options;
    const where = { host, port, lookup: options.lookup };
    this.#socket =
      tls === null
        ? connect(where)
        : connectTls({ ...where, ...tls, ...(isIP(host) === 0 ? { servername: host } : {}) });
    // `tls.connect` ignores the option `noDelay`.
    this.#socket.setNoDelay();
    this.#socket.once(tls === null ? "connect" : "secureConnect", () => {
      this.#connected = true;
      this.#say("hello");
      if (options.nudges === true) setTimeout(this.#nudge, options.handshakeMs / 2).unref();
    });
    this.#socket.on("data", this.#onData).on("error", this.#onError).on("close", this.#onClose);
    this.#deadline = setTimeout(() => {
      this.#end({ kind: "unreachable", problem: this.#timedOut() });
    }, options.handshakeMs);
  }

  /** Cancels the attempt without calling `done`. */
  abort(): void {
    this.#over = true;
    clearTimeout(this.#deadline);
    this.#socket.destroy();
  }

  readonly #nudge = (): void => {
    if (!this.#over) this.#socket.write("\r\n");
  };

  readonly #onData = (chunk: Uint8Array): void => {
    if (this.#over) return;
    this.#reader.push(chunk);
    this.#read();
  };

  readonly #onError = (error: Error): void => {
    this.#end(describeDialError(error, this.#endpoint));
  };

  readonly #onClose = (): void => {
    const problem =
      "it closed the connection during the handshake; it may be starting, otherwise check its log";
    this.#end({ kind: "unreachable", problem });
  };

  #read(): void {
    const read = this.#reader.next();
    switch (read.state) {
      case "more":
        return;
      case "version":
        this.#end({
          kind: "strange",
          code: "version",
          problem: versionProblem(this.#options.self.node, read.version),
        });
        return;
      case "garbage":
        this.#end({
          kind: "strange",
          code: "protocol",
          problem:
            `does not reply as a Paxlock node (${read.problem}); the address must be the node's peer ` +
            "port, not its client port",
        });
        return;
      case "message":
        break;
    }
    const { message } = read;
    switch (message.kind) {
      case "refusal":
        this.#end({ kind: "refused-there", code: message.code, reason: message.reason });
        return;
      case "link":
      case "knock":
        this.#verify(message.identity, message.kind);
        return;
      case "hello":
      case "confirm":
        this.#end({
          kind: "strange",
          code: "protocol",
          problem: "sent an out-of-order handshake message; is it a Paxlock node?",
        });
    }
  }

  #verify(other: Identity, kind: "link" | "knock"): void {
    const call = { expected: this.#options.expected, called: other.node };
    this.#options.check(other, call, (refusal) => {
      if (this.#over) return;
      if (refusal !== null) {
        this.#say("refusal", refusal);
        this.#end({ kind: "refused-here", refusal });
      } else if (kind === "knock") {
        this.#end({ kind: "knocked" });
      } else {
        this.#say("confirm");
        this.#handOver(other);
      }
    });
  }

  #say(kind: "hello" | "confirm" | "refusal", refusal?: Refusal): void {
    const { self, expected } = this.#options;
    if (kind === "hello") {
      const message = { kind, to: expected, identity: self } as const;
      this.#socket.write(encodeHandshake(message, self.node, expected));
    } else if (kind === "confirm") {
      this.#socket.write(encodeHandshake({ kind }, self.node, expected));
    } else if (refusal !== undefined) {
      this.#socket.write(encodeHandshake({ kind, ...refusal }, self.node, expected));
    }
  }

  #handOver(other: Identity): void {
    this.#over = true;
    clearTimeout(this.#deadline);
    const socket = this.#socket;
    socket.off("data", this.#onData).off("error", this.#onError).off("close", this.#onClose);
    this.#done({ kind: "linked", socket, other, rest: this.#reader.rest() });
  }

  #end(outcome: DialOutcome): void {
    if (this.#over) return;
    this.#over = true;
    clearTimeout(this.#deadline);
    // Flush pending output, then close the connection.
    this.#socket.destroySoon();
    this.#done(outcome);
  }

  #timedOut(): string {
    const seconds = this.#options.handshakeMs / 1000;
    return this.#connected
      ? `it accepts connections but has not replied for ${seconds} s; is it overloaded, stopped, ` +
          "or not a Paxlock node?"
      : `no reply for ${seconds} s; is its machine up, and does a firewall let port ` +
          `${this.#endpoint.port} through?`;
  }
}

/** Converts a socket error before or during the handshake into a dial outcome. */
export function describeDialError(error: Error, { host, port }: Endpoint): DialOutcome {
  const code = "code" in error && typeof error.code === "string" ? error.code : error.message;
  switch (code) {
    case "ECONNREFUSED":
      return unreachable(`connection refused; ${RUNNING}`);
    case "ENOTFOUND":
    case "EAI_AGAIN":
      return unreachable(
        `cannot resolve the host name ${host} (${code}); correct the address or the DNS record`,
      );
    case "ETIMEDOUT":
    case "EHOSTUNREACH":
    case "ENETUNREACH":
    case "EHOSTDOWN":
      return unreachable(
        `no route to the host (${code}); is its machine up, and does a firewall let port ${port} through?`,
      );
    case "ECONNRESET":
    case "EPIPE":
      return unreachable(
        "it reset the connection during the handshake; it may be starting, otherwise check its log",
      );
    case "ERR_TLS_CERT_ALTNAME_INVALID":
      return tlsFailure(
        `has a certificate that is not valid for ${host}; issue one with that name in subjectAltName`,
      );
    case "CERT_HAS_EXPIRED":
    case "CERT_NOT_YET_VALID":
      return tlsFailure(
        `has a certificate that is not valid now (${code}); renew it, or correct the clock`,
      );
    default:
      return describeTlsError(code);
  }
}

function describeTlsError(code: string): DialOutcome {
  if (/WRONG_VERSION_NUMBER|PACKET_LENGTH|HTTP_REQUEST|EPROTO/.test(code)) {
    return tlsFailure(`does not speak TLS (${code}); ${BOTH_TLS}`);
  }
  if (/PROTOCOL_VERSION|UNSUPPORTED_PROTOCOL|HANDSHAKE_FAILURE/.test(code)) {
    return tlsFailure(
      `has no TLS version or cipher in common with this node (${code}); compare tls-protocols, tls-ciphers and tls-ciphersuites on both`,
    );
  }
  if (code === "INVALID_PURPOSE") {
    return tlsFailure(
      `has a certificate that does not allow server authentication (${code}); issue one with extendedKeyUsage=serverAuth,clientAuth`,
    );
  }
  if (/ALERT/.test(code)) {
    return tlsFailure(
      `does not accept the certificate of this node (${code}); have it signed by a CA in its --peer-tls-ca`,
    );
  }
  if (/^(UNABLE_TO|SELF_SIGNED|DEPTH_ZERO|CERT_|INVALID_|CRL_|ERROR_IN_CERT)/.test(code)) {
    return tlsFailure(
      `has a certificate that is not signed by a CA in --peer-tls-ca (${code}); have it signed ` +
        "by one, or add its CA",
    );
  }
  return unreachable(`${code}; ${RUNNING}`);
}

function unreachable(problem: string): DialOutcome {
  return { kind: "unreachable", problem };
}

function tlsFailure(problem: string): DialOutcome {
  return { kind: "strange", code: "tls", problem };
}
