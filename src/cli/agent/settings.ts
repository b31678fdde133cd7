/** Derives the settings of `paxlock agent` from its options, and reloads those that come from files. */
import { readFileSync, statSync, watchFile } from "node:fs";
import { createSecureContext, type ConnectionOptions } from "node:tls";
import type { Login } from "../../agent/frames.ts";
import { formatEndpoint } from "../../base/address.ts";
import { errorMessage } from "../../base/error-message.ts";
import type { Configuration } from "../../config/configuration.ts";
import { toBytes } from "../../config/values.ts";
import { parseAddressList, targetOf, type Target } from "../connection/target.ts";
import { UsageError } from "../output/complain.ts";
import { loadProcessConfiguration, type SplitOptions } from "../own-options.ts";

/** The interval at which the files are checked for changes. Unlike events, polling notices a replaced symbolic link. */
const WATCH_MS = 1_000;

/** What the agent needs to reach the cluster. */
export interface Access {
  readonly target: Target;
  readonly addresses: readonly string[];
  readonly login: Login | null;
  /** Has a prepared context, so that a dial does not parse the certificates again. */
  readonly tls: ConnectionOptions | undefined;
}

export class Settings {
  /** As loaded at startup. */
  readonly configuration: Configuration;
  readonly #options: SplitOptions;
  /** The contents of the configuration file and the password file. A pipe can be read only once. */
  readonly #files = new Map<string, Uint8Array>();
  #access: Access;

  /** Throws a `UsageError` if an option or a file is invalid. */
  constructor(options: SplitOptions) {
    this.#options = options;
    this.configuration = this.#load();
    this.#access = accessOf(options, this.configuration);
  }

  get access(): Access {
    return this.#access;
  }

  /** Applies a new password and new certificates from now on. After a `problem`, the earlier ones stay in use. */
  watch(onChange: (problem: string | null) => void): void {
    const tlsFiles = this.#access.tls === undefined ? {} : this.configuration.tlsFiles;
    const paths = new Set([...this.#files.keys(), ...Object.values<string>({ ...tlsFiles })]);
    for (const path of [...paths].filter(isFile))
      watchFile(path, { interval: WATCH_MS, persistent: false }, () => onChange(this.#reload()));
  }

  #reload(): string | null {
    try {
      const [old, next] = [this.#access, accessOf(this.#options, this.#load())];
      // The user is part of a command's name, so a resent command of another user would run again.
      const fixed = ({ addresses, login, tls }: Access): string =>
        JSON.stringify([addresses, login?.user, tls === undefined]);
      if (fixed(old) !== fixed(next))
        return "restart the agent to change its addresses or its user";
      this.#access = next;
      return null;
    } catch (thrown) {
      return errorMessage(thrown as Error);
    }
  }

  #load(): Configuration {
    return loadProcessConfiguration(this.#options.serve, (path) => {
      const known = this.#files.get(path);
      const isPipe = known !== undefined && statSync(path).isFIFO();
      const bytes = isPipe ? known : readFileSync(path);
      this.#files.set(path, bytes);
      return bytes;
    });
  }
}

function isFile(path: string): boolean {
  return path !== "" && statSync(path, { throwIfNoEntry: false })?.isFile() === true;
}

function accessOf(options: SplitOptions, configuration: Configuration): Access {
  const list = options.own.get("address") ?? configuration.client.address;
  if (list === "") throw new UsageError("name the nodes with --address host:port,host:port,...");
  if (configuration.tlsPort > 0) {
    throw new UsageError(
      "the agent's own port has no TLS; remove tls-port, and give the nodes as rediss:// addresses",
    );
  }
  if (parseAddressList(list, "--address").some(({ login }) => (login?.db ?? 0) !== 0))
    throw new UsageError("the agent selects no database; put it in the application's URL instead");
  const target = targetOf(options, configuration);
  const { endpoints, tls } = target;
  if (tls === undefined && Object.values(configuration.tlsFiles).some((path) => path !== ""))
    throw new UsageError("TLS files are given, but no address starts with rediss://");
  return {
    target,
    addresses: [...new Set(endpoints.map(formatEndpoint))],
    login: loginOf(target),
    tls: tls === undefined ? undefined : { secureContext: createSecureContext(tls) },
  };
}

function loginOf({ user, userMayBePassword, password }: Target): Login | null {
  if (userMayBePassword) return { user: "default", password: toBytes(user ?? "") };
  if (user === undefined && password === "") return null;
  return { user: toBytes(user ?? "default"), password };
}
