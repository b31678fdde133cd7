/** Accepts an incoming peer connection: sets up TLS if configured, then runs the receiving side of the handshake. */
import type { Socket } from "node:net";
import type { Server as TlsServer, TLSSocket } from "node:tls";
import { createServer } from "node:tls";
import type { Millis, NodeId } from "../base/ids.ts";
import { callerCertificateError, peerCertificateRemedy } from "./caller-certificate.ts";
import type { Check } from "./dialing.ts";
import type { HandshakeMessage, Identity, Refusal } from "./handshake.ts";
import { dials, encodeHandshake, HandshakeReader, versionProblem } from "./handshake.ts";
import type { TlsMaterial } from "./tls.ts";

/** The first byte of a TLS handshake, and the first byte of a Paxlock handshake. */
const TLS_BYTE = 0x16;
const OWN_BYTE = 0x50;

export type AnswerOutcome =
  | {
      readonly kind: "linked";
      readonly socket: Socket;
      readonly other: Identity;
      readonly rest: Uint8Array;
    }
  /** The caller cannot create the link itself, and asks this node to dial back. */
  | { readonly kind: "knocked"; readonly other: Identity }
  /** This node rejected the caller. `node` is 0 if the caller is unknown. */
  | { readonly kind: "refused-here"; readonly node: NodeId; readonly refusal: Refusal }
  | {
      readonly kind: "refused-there";
      readonly other: Identity;
      readonly code: string;
      readonly reason: string;
    }
  /** The caller is not a Paxlock node or violates the protocol. `problem` completes the sentence "it …". */
  | { readonly kind: "strange"; readonly problem: string }
  /**
   * The caller sent nothing, as in a port check. Or it disconnected after a valid hello, for example because
   * another connection had already become the link.
   */
  | { readonly kind: "silent" };

export interface AnswerOptions {
  readonly self: Identity;
  readonly handshakeMs: Millis;
  readonly check: Check;
  /** Asked before the reply to a knock. Returns true if the connection should become the link instead. */
  readonly takesKnock: (other: Identity) => boolean;
  /** Null if TLS is disabled. */
  readonly tls: TlsGate | null;
}

/** The handshake of one incoming connection. `done` is called once, unless the handshake is aborted. */
export class Answer {
  readonly #options: AnswerOptions;
  readonly #done: (outcome: AnswerOutcome) => void;
  /** The TCP socket. With TLS, this is the socket underneath the TLS socket. */
  readonly #carrier: Socket;
  #socket: Socket;
  #reader = new HandshakeReader();
  readonly #deadline: NodeJS.Timeout;
  #caller: Identity | null = null;
  #heard = false;
  /**
   * True if the handshake was accepted without creating a link. The caller may still send a refusal before it closes.
   */
  #isKnock = false;
  #over = false;

  constructor(socket: Socket, options: AnswerOptions, done: (outcome: AnswerOutcome) => void) {
    this.#options = options;
    this.#done = done;
    this.#carrier = socket;
    this.#socket = socket;
    this.#deadline = setTimeout(() => {
      this.#timedOut();
    }, options.handshakeMs);
    // Closing the TCP socket ends the handshake even after TLS has wrapped it.
    socket.on("error", this.#gone).on("close", this.#gone);
    socket.once("data", (chunk: Uint8Array) => {
      this.#begin(chunk);
    });
  }

  /** Closes the connection without calling `done`. */
  abort(): void {
    this.#over = true;
    clearTimeout(this.#deadline);
    this.#socket.destroy();
    this.#carrier.destroy();
  }

  #begin(chunk: Uint8Array): void {
    if (this.#over) return;
    this.#heard = true;
    const { tls, self } = this.#options;
    if (chunk[0] === TLS_BYTE && tls !== null) {
      this.#socket.pause();
      this.#socket.unshift(chunk);
      tls.accept(this.#carrier, (secured) => {
        this.#secured(secured);
      });
    } else if (chunk[0] === TLS_BYTE) {
      this.#socket.write(this.#refusalBytes(plainOnly(self.node), 0));
      this.#end({ kind: "refused-here", node: 0, refusal: plainOnly(self.node) });
    } else if (chunk[0] !== OWN_BYTE) {
      this.#strange("other data");
    } else if (tls === null) {
      this.#socket.on("data", this.#take);
      this.#take(chunk);
    } else {
      this.#refuse(0, {
        code: "tls",
        reason:
          `node ${self.node} requires TLS between nodes; give all nodes --peer-tls-cert, ` +
          "--peer-tls-key and --peer-tls-ca, or none of them",
      });
    }
  }

  #secured(secured: TLSSocket | string): void {
    if (this.#over) {
      if (typeof secured !== "string") secured.destroy();
      return;
    }
    if (typeof secured === "string") {
      this.#end({ kind: "strange", problem: `failed the TLS handshake (${secured})` });
      return;
    }
    this.#socket = secured;
    secured.on("error", this.#gone).on("close", this.#gone).on("data", this.#take);
    const error = callerCertificateError(secured);
    if (error === null) return;
    this.#refuse(0, {
      code: "certificate",
      reason: `node ${this.#options.self.node} does not accept the caller's certificate (${error}); ${peerCertificateRemedy(error)}`,
    });
  }

  readonly #take = (chunk: Uint8Array): void => {
    if (this.#over) return;
    this.#reader.push(chunk);
    const read = this.#reader.next();
    switch (read.state) {
      case "more":
        return;
      case "version":
        this.#refuse(read.from, {
          code: "version",
          reason: `node ${read.from} ${versionProblem(this.#options.self.node, read.version)}`,
        });
        return;
      case "garbage":
        this.#strange(read.problem);
        return;
      case "message":
        this.#hear(read.message);
    }
  };

  #hear(message: HandshakeMessage): void {
    if (message.kind === "refusal" && this.#caller !== null) {
      const { code, reason } = message;
      this.#end({ kind: "refused-there", other: this.#caller, code, reason });
    } else if (message.kind === "hello" && this.#caller === null) {
      this.#caller = message.identity;
      this.#verify(message.identity, message.to);
    } else if (message.kind === "confirm" && this.#caller !== null && !this.#isKnock) {
      const caller = this.#caller;
      // Since the first check, the caller may have been removed, or another process may have used its ID.
      this.#verifyAgain(caller);
    } else {
      this.#strange("an out-of-order message");
    }
  }

  #verify(other: Identity, expected: NodeId): void {
    const { self, check } = this.#options;
    // A node with an empty data directory rejects nobody: the caller needs its identity to detect lost data.
    if (self.isEmpty === true) {
      this.#reply("knock", other);
      return;
    }
    check(other, { expected, called: self.node }, (refusal) => {
      if (this.#over) return;
      if (refusal !== null) this.#refuse(other.node, refusal);
      else if (other.isEmpty === true) this.#reply("knock", other);
      else {
        const isLink = dials(other, self) || this.#options.takesKnock(other);
        this.#reply(isLink ? "link" : "knock", other);
      }
    });
  }

  #reply(kind: "link" | "knock", other: Identity): void {
    const { self } = this.#options;
    const message = { kind, to: other.node, identity: self } as const;
    this.#socket.write(encodeHandshake(message, self.node, other.node));
    this.#isKnock = kind === "knock";
    if (this.#isKnock) this.#socket.end();
  }

  #verifyAgain(other: Identity): void {
    const { self, check } = this.#options;
    check(other, { expected: self.node, called: self.node }, (refusal) => {
      if (this.#over) return;
      if (refusal === null) this.#handOver(other);
      else this.#refuse(other.node, refusal);
    });
  }

  #handOver(other: Identity): void {
    this.#over = true;
    clearTimeout(this.#deadline);
    const socket = this.#socket;
    socket.off("data", this.#take).off("error", this.#gone).off("close", this.#gone);
    this.#done({ kind: "linked", socket, other, rest: this.#reader.rest() });
  }

  #refuse(node: NodeId, refusal: Refusal): void {
    if (this.#over) return;
    this.#socket.write(this.#refusalBytes(refusal, node));
    this.#end({ kind: "refused-here", node, refusal });
  }

  #refusalBytes(refusal: Refusal, to: NodeId): Uint8Array {
    return encodeHandshake({ kind: "refusal", ...refusal }, this.#options.self.node, to);
  }

  #strange(what: string): void {
    if (this.#over) return;
    // A Redis client that has the wrong port shows this to its user.
    this.#socket.write(
      "-ERR this port is for other Paxlock nodes; connect to the client port (--port)\r\n",
    );
    this.#end({ kind: "strange", problem: `sent ${what} instead of a handshake` });
  }

  readonly #gone = (): void => {
    if (this.#isKnock && this.#caller !== null) this.#end({ kind: "knocked", other: this.#caller });
    else if (!this.#heard || this.#caller !== null) this.#end({ kind: "silent" });
    else this.#end({ kind: "strange", problem: "disconnected during the handshake" });
  };

  #timedOut(): void {
    const seconds = this.#options.handshakeMs / 1000;
    const problem = `did not finish the handshake within ${seconds} s`;
    this.#end({ kind: "strange", problem });
    this.#carrier.destroy();
  }

  #end(outcome: AnswerOutcome): void {
    if (this.#over) return;
    this.#over = true;
    clearTimeout(this.#deadline);
    const socket = this.#socket;
    // Flush pending output, but give up if the other side does not read it.
    socket.end();
    const carrier = this.#carrier;
    const timer = setTimeout(() => {
      carrier.destroy();
    }, this.#options.handshakeMs).unref();
    carrier.once("close", () => {
      clearTimeout(timer);
    });
    // Discard further input. The socket reports its end only after all input has been read.
    socket.off("data", this.#take).resume();
    this.#done(outcome);
  }
}

function plainOnly(self: NodeId): Refusal {
  return {
    code: "tls",
    reason:
      `the caller uses TLS and node ${self} does not; give all nodes --peer-tls-cert, ` +
      "--peer-tls-key and --peer-tls-ca, or none of them",
  };
}

/** Upgrades incoming connections to TLS, and requests the caller's certificate. */
export class TlsGate {
  readonly #server: TlsServer;
  readonly #current: () => TlsMaterial;
  #material: TlsMaterial;
  readonly #waiting = new Map<string, (secured: TLSSocket | string) => void>();

  /** `current` returns the certificate and key to present. It must return a new object when they change. */
  constructor(current: () => TlsMaterial) {
    this.#current = current;
    this.#material = current();
    // The handshake validates the certificate instead, so that it can send the reason for a rejection.
    const options = { requestCert: true, rejectUnauthorized: false } as const;
    this.#server = createServer({ ...this.#material, ...options });
    this.#server.on("secureConnection", (socket) => {
      this.#settle(socket, socket);
    });
    this.#server.on("tlsClientError", (error, socket) => {
      const code = (error as { readonly code?: unknown }).code;
      this.#settle(socket, typeof code === "string" ? code : error.message);
      socket.destroy();
    });
  }

  /** Returns the current certificate and key, and updates the TLS server if they have changed. */
  material(): TlsMaterial {
    const material = this.#current();
    if (material !== this.#material) {
      this.#material = material;
      this.#server.setSecureContext(material);
    }
    return material;
  }

  /** Starts TLS on a connection. `done` receives the TLS socket or an error message. */
  accept(carrier: Socket, done: (secured: TLSSocket | string) => void): void {
    this.material();
    const key = keyOf(carrier);
    this.#waiting.set(key, done);
    carrier.once("close", () => {
      if (this.#waiting.get(key) === done) this.#waiting.delete(key);
    });
    this.#server.emit("connection", carrier);
  }

  #settle(socket: TLSSocket, result: TLSSocket | string): void {
    const key = keyOf(socket);
    const done = this.#waiting.get(key);
    this.#waiting.delete(key);
    if (done !== undefined) done(result);
    else socket.destroy();
  }
}

/** Matches a TLS socket to its TCP socket by remote address, because server events provide only the TLS socket. */
function keyOf(socket: Socket): string {
  return `${socket.remoteAddress ?? ""} ${socket.remotePort ?? 0}`;
}
