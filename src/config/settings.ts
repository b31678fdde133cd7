/**
 * The current values of the options that CONFIG SET can change. Changes last until the node stops; the
 * configuration file is never rewritten.
 */
import type { Configuration, RuntimeValues } from "./configuration.ts";
import type { RunningValues } from "./redis-parameters.ts";
import { REDIS_PARAMETERS } from "./redis-parameters.ts";

/** Called after a change, with the new values. */
export type SettingsListener = (values: RuntimeValues) => void;

export class Settings {
  readonly configuration: Configuration;
  #values: RuntimeValues;
  readonly #listeners: SettingsListener[] = [];
  readonly #clientsMax: number;

  /** `clientsMax` is the highest `maxclients` that the operating system allows. */
  constructor(configuration: Configuration, clientsMax = Infinity) {
    this.#clientsMax = clientsMax;
    this.configuration = configuration;
    this.#values = Object.freeze({
      ...configuration,
      maxClients: Math.min(configuration.maxClients, clientsMax),
    });
  }

  /** The current values. Do not cache the object: it is frozen, and each change replaces it. */
  get values(): RuntimeValues {
    return this.#values;
  }

  /**
   * Calls `listener` after each change, for components that keep a copy of a value, such as the logger and the
   * decoders.
   */
  onChange(listener: SettingsListener): void {
    this.#listeners.push(listener);
  }

  /** Returns all parameters for CONFIG GET, as byte strings under their Redis names. */
  parameters(running: RunningValues): ReadonlyMap<string, string> {
    const source = { configuration: this.configuration, values: this.#values, ...running };
    return new Map(REDIS_PARAMETERS.map(({ name, print }) => [name, print(source)]));
  }

  /**
   * Applies CONFIG SET atomically: if one parameter is rejected, none changes. Returns null on success, and otherwise
   * Redis's error text, including `ERR`.
   */
  set(pairs: readonly (readonly [name: string, value: string])[]): string | null {
    const seen = new Set<string>();
    let next = this.#values;
    for (const [name] of pairs) {
      if (!known.has(name.toLowerCase())) {
        return `ERR Unknown option or number of arguments for CONFIG SET - '${name}'`;
      }
    }
    for (const [name, value] of pairs) {
      const parameter = known.get(name.toLowerCase());
      if (parameter === undefined) continue;
      const change = seen.has(parameter.name) ? "duplicate parameter" : parameter.change(value);
      if (typeof change === "string") {
        return `ERR CONFIG SET failed (possibly related to argument '${parameter.name}') - ${change}`;
      }
      seen.add(parameter.name);
      next = Object.freeze({ ...next, ...change });
    }
    if (seen.has("requirepass") && this.configuration.peers.length > 0) {
      return "ERR CONFIG SET failed (possibly related to argument 'requirepass') - it would change only this node; use ACL SETUSER default resetpass >PASSWORD, which changes the whole cluster";
    }
    if (next.maxClients > this.#clientsMax) {
      return `ERR CONFIG SET failed (possibly related to argument 'maxclients') - the open-file limit is too low for that many clients, try with ${this.#clientsMax}`;
    }
    this.#values = next;
    for (const listener of this.#listeners) listener(next);
    return null;
  }
}

const known = new Map(REDIS_PARAMETERS.map((parameter) => [parameter.name, parameter]));
