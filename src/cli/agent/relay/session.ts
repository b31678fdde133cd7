/** The state that an application has given its connection, and that the relay repeats on each server. */
import type { Command } from "./upstream.ts";

export class Session {
  /** The application's successful AUTH, or null if it relies on the agent's login. */
  login: Command | null = null;
  isResp3 = false;
  isInMulti = false;
  #isWatching = false;
  /** CLIENT CACHING applies to the next command, so both must reach the same server. */
  #isCaching = false;
  /** The CLIENT commands, by the setting that they change. */
  readonly #settings = new Map<string, Command>();
  /** The channels, by the command that subscribes to them. */
  readonly #channels = new Map<string, Set<string>>();

  /** True if the next command depends on state that cannot be repeated elsewhere. */
  get isBound(): boolean {
    return this.isInMulti || this.#isWatching || this.#isCaching;
  }

  get isSubscribed(): boolean {
    return [...this.#channels.values()].some(({ size }) => size > 0);
  }

  /** The CLIENT TRACKING command in force, or null. */
  get tracking(): Command | null {
    const command = this.#settings.get("tracking");
    return command?.[2]?.toLowerCase() === "on" ? command : null;
  }

  /** The commands that follow the login on a new connection. A server may reject a setting that it does not know. */
  get settings(): Command[] {
    return [...(this.isResp3 ? [["HELLO", "3"]] : []), ...this.#settings.values()];
  }

  get subscriptions(): Command[] {
    return [...this.#channels].flatMap(([name, all]) => [...all].map((one) => [name, one]));
  }

  channels(subscribe: string): Set<string> {
    const channels = this.#channels.get(subscribe) ?? new Set();
    this.#channels.set(subscribe, channels);
    return channels;
  }

  /** Call it for every command that is sent. `name` is in lower case. */
  sent(name: string, [, subcommand = ""]: Command): void {
    this.#isCaching = name === "client" && subcommand.toLowerCase() === "caching";
    if (name === "multi") this.isInMulti = true;
    else if (!this.isInMulti) {
      if (name === "watch" || name === "unwatch") this.#isWatching = name === "watch";
    } else if (name === "exec" || name === "discard") this.isInMulti = this.#isWatching = false;
  }

  /** Call it for each AUTH, HELLO and CLIENT command that has succeeded. */
  succeeded(name: string, command: Command): void {
    const [, first = "", second = ""] = command.map((word) => word.toLowerCase());
    if (name === "auth") this.login = command;
    else if (name === "hello") this.#greeted(command);
    else if (first === "setinfo") this.#settings.set(second, command);
    else if (/^(?:setname|tracking|no-touch)$/.test(first)) this.#settings.set(first, command);
  }

  #greeted([, version, ...options]: Command): void {
    if (version !== undefined) this.isResp3 = version === "3";
    while (options.length > 0) {
      if (options.shift()?.toLowerCase() === "auth") this.login = ["AUTH", ...options.splice(0, 2)];
      else this.#settings.set("setname", ["CLIENT", "SETNAME", ...options.splice(0, 1)]);
    }
  }
}
