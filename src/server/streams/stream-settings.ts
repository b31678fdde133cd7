/** Carries the settings of a stream's connection from node to node: restores its state, and records each change. */
import type { Login, OpenFrame } from "../../agent/frames.ts";
import { present } from "../../base/assert.ts";
import { isSubscriber } from "../../commands/redis/pubsub.ts";
import type { Application } from "../../commands/session.ts";
import type { Connection } from "../connections/connection.ts";
import type { PubSub } from "../messages/pubsub.ts";
import type { Message } from "../messages/subscriber.ts";
import { Frame } from "../messages/subscriber.ts";
import { MessageCursor } from "./message-cursor.ts";
import type { MessageLog } from "./message-log.ts";
import { RecordedSubscriptions } from "./recorded-subscriptions.ts";
import { StreamMessages } from "./stream-messages.ts";
import type { StreamState } from "./stream-state.ts";
import { captureState, decodeState, LOCK_PUSHES, restoreVersions } from "./stream-state.ts";
import type { StreamWaits } from "./stream-waits.ts";

export interface SettingsHost {
  readonly pubsub: PubSub;
  readonly messages: MessageLog;
}

export class StreamSettings {
  agentLogin: Login | null;
  application: Application | null;
  /** Null while the connection uses the agent's login. */
  ownLogin: Login | null = null;
  /** False if another node could not continue from the recorded state. */
  isResumable = true;
  /** Set until the commands of the state have run. */
  restoring: { readonly state: StreamState; readonly cursor: MessageCursor } | null = null;
  /** Null unless the connection is a subscriber. */
  messages: StreamMessages | null = null;
  #hasPushesInState = false;
  #subscriptions: RecordedSubscriptions | null = null;
  /** Of the states between two frames, only the last is encoded. */
  #unsentState: (() => Uint8Array) | null = null;
  readonly #host: SettingsHost;
  readonly #waits: StreamWaits;

  constructor({ login, application }: OpenFrame, host: SettingsHost, waits: StreamWaits) {
    this.agentLogin = login;
    const user = application ?? login?.user;
    this.application = user === undefined ? null : { user, isDeclared: application !== undefined };
    this.#host = host;
    this.#waits = waits;
  }

  /** True if the connection has begun to receive pushes about its locks since the last {@link record}. */
  get hasNewPushes(): boolean {
    return this.#waits.hasPushes && !this.#hasPushesInState;
  }

  /** True while the commands of the state log the connection in as its own user. */
  get restoresOwnLogin(): boolean {
    return this.restoring?.state.commands[0]?.[0] === "AUTH";
  }

  /** Returns the commands that restore the connection, or null if the frame's state or cursor is malformed. */
  startRestoring(frame: OpenFrame): StreamState["commands"] | null {
    const [state, cursor] = [decodeState(frame.state), MessageCursor.decode(frame.cursor)];
    if (state === null || cursor === null) return null;
    const login = this.agentLogin;
    if (login !== null || state.commands.length > 0) this.restoring = { state, cursor };
    if (login === null || this.restoresOwnLogin) return state.commands;
    return [authCommand(login), ...state.commands];
  }

  /** Restores what those commands cannot. Returns false if this node lacks messages that the subscriber needs. */
  finishRestoring(connection: Connection): boolean {
    const { state, cursor } = present(this.restoring, "the connection is being restored");
    const { session } = connection;
    this.restoring = null;
    restoreVersions(session, state);
    if (state.versions.includes(LOCK_PUSHES)) this.#waits.updatePushes(connection);
    if (isSubscriber(session)) this.messages = new StreamMessages(connection, this.#host, cursor);
    if (this.messages?.replay() === false) return false;
    // The previous node may have answered a CLIENT CACHING. To track one command too many is harmless.
    if (session.tracking?.optIn === true) session.tracking.caching = true;
    invalidateAll(connection);
    return true;
  }

  /** Records the connection's present state. It must have no open transaction. */
  record(connection: Connection): void {
    const host = this.#host;
    const isSubscribed = host.pubsub.subscriptionsOf(connection) !== undefined;
    if (isSubscribed) this.#subscriptions ??= new RecordedSubscriptions(host.pubsub, connection);
    this.#subscriptions?.update();
    if (this.#waits.hasPushes) this.#waits.updatePushes(connection);
    this.#hasPushesInState = this.#waits.hasPushes;
    this.#unsentState = captureState({
      hasLockPushes: this.#hasPushesInState,
      session: connection.session,
      login: this.ownLogin,
      subscriptions: this.#subscriptions,
    });
    this.isResumable = this.#unsentState !== null;
    if (!isSubscribed) this.messages = null;
    else this.messages ??= new StreamMessages(connection, host, host.messages.published());
  }

  /** Returns the recorded state if the agent does not have it yet, and otherwise null. */
  takeState(): Uint8Array | null {
    const state = this.#unsentState?.() ?? null;
    this.#unsentState = null;
    return state;
  }

  /** Releases the memory of a closed stream at once, because one event loop iteration can open and close thousands. */
  discard(): void {
    this.agentLogin = null;
    this.application = null;
    this.restoring = null;
  }

  accepts({ origin }: Message): boolean {
    return (
      origin === undefined || (this.restoring === null && this.messages?.accepts(origin) !== false)
    );
  }
}

export function invalidateAll(connection: Connection): void {
  const { tracking, protocol } = connection.session;
  if (tracking !== null && protocol === 3) connection.push(new Frame(["invalidate", null]));
}

export function authCommand({ user, password }: Login): readonly string[] {
  return ["AUTH", user, password];
}
