/** The mutable per-connection state that commands can access. */
import type { ClientIdentity } from "../../base/identity/client-identity.ts";
import { encodeClient } from "../../base/identity/client-identity.ts";
import type {
  Application,
  ListenerKind,
  Session,
  SessionAccess,
  Transaction,
  Watched,
} from "../../commands/session.ts";
import type { LockSession } from "../../router/lock-session.ts";
import type { Tracker } from "../messages/tracker.ts";

export class ClientSession implements Session {
  readonly id: number;
  readonly address: string;
  readonly localAddress: string;
  readonly listener: ListenerKind;
  readonly connectedAtMs: number;
  lastCommandAtMs: number;
  lastCommand = "";
  usesData = false;
  protocol: 2 | 3 = 2;
  db: number;
  isSelectRefused = false;
  /** True for an administrator who has switched to a tenant's database. */
  readonly isVisitor: boolean;
  rated: Session["rated"] = "each";
  name = "";
  libraryName = "";
  libraryVersion = "";
  user = "default";
  authenticated: boolean;
  refusedLoginDb = 0;
  onLogin: ((user: string, password: string) => void) | null = null;
  application: (() => Application | null) | null = null;
  access: SessionAccess | null = null;
  noEvict = false;
  noTouch = false;
  transaction: Transaction | null = null;
  watched: Watched | null = null;
  tracking: Tracker | null = null;
  replyMode: "on" | "off" | "skip" = "on";
  /** The connection's lock session, or null before its first lock request. */
  lockSession: LockSession | null = null;
  /** True while a command of this connection is blocked; see `Connection.block`. */
  blocked = false;
  isMonitor = false;
  channels = 0;
  patterns = 0;
  shardChannels = 0;
  inputBytes = 0;
  outputBytes = 0;
  commandsProcessed = 0;
  /** The last result of {@link identity}, with the name and user that it was built from. */
  #encoded: {
    readonly name: string;
    readonly user: string;
    readonly identity: ClientIdentity;
  } | null = null;

  constructor(options: {
    readonly id: number;
    readonly address: string;
    readonly localAddress: string;
    /** @default plain */
    readonly listener?: ListenerKind;
    /** @default 0 */
    readonly db?: number;
    /** @default false */
    readonly isVisitor?: boolean;
    readonly connectedAtMs: number;
    readonly authenticated: boolean;
  }) {
    this.id = options.id;
    this.address = options.address;
    this.localAddress = options.localAddress;
    this.listener = options.listener ?? "plain";
    this.db = options.db ?? 0;
    this.isVisitor = options.isVisitor ?? false;
    this.connectedAtMs = options.connectedAtMs;
    this.lastCommandAtMs = options.connectedAtMs;
    this.authenticated = options.authenticated;
  }

  /** The client's encoded identity, which is cached until its name or user changes. */
  get identity(): ClientIdentity {
    const { name, user } = this;
    if (this.#encoded?.name !== name || this.#encoded.user !== user) {
      this.#encoded = { name, user, identity: encodeClient(this) };
    }
    return this.#encoded.identity;
  }
}
