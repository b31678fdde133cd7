/** The logins that the application has made itself. The agent reports them, so that nobody revokes a password in use. */
import { ByteReader } from "../base/encoding/bytes.ts";
import type { Millis } from "../base/ids.ts";
import { CLIENT_LOGIN_BYTES_MAX, CLIENT_LOGINS_MAX, type Login } from "./frames.ts";

export interface ClientLogin extends Login {
  readonly atMs: Millis;
}

/** Returns the login in a stream's state, where it is the first command. See `server/streams/stream-state.ts`. */
export function loginIn(state: Uint8Array): Login | null {
  const reader = new ByteReader(state);
  const texts = (): string[] => Array.from({ length: reader.count(1) }, () => reader.text());
  const [, [name, user = "", password = ""]] = [texts(), texts()];
  const isShort = user.length + password.length <= CLIENT_LOGIN_BYTES_MAX;
  return name === "AUTH" && isShort ? { user, password } : null;
}

export class ClientLogins {
  /** A job that connects for each run has no open connection in between. */
  #latestClosed: ClientLogin | null = null;

  closed(login: ClientLogin | null): void {
    if (login !== null && login.atMs >= (this.#latestClosed?.atMs ?? -Infinity))
      this.#latestClosed = login;
  }

  /** Returns the distinct logins of the open streams, and the latest login even if its stream has closed. */
  inUse(streams: Iterable<{ readonly ownLogin: ClientLogin | null }>): Login[] {
    const found: Login[] = [];
    const add = ({ user, password }: Login): void => {
      const isKnown = found.some((other) => other.user === user && other.password === password);
      if (!isKnown && found.length < CLIENT_LOGINS_MAX) found.push({ user, password });
    };
    for (const { ownLogin } of streams) {
      if (ownLogin === null) continue;
      add(ownLogin);
      if (ownLogin.atMs >= (this.#latestClosed?.atMs ?? Infinity)) this.#latestClosed = null;
    }
    if (this.#latestClosed !== null) add(this.#latestClosed);
    return found;
  }
}
