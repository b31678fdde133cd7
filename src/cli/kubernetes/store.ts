/**
 * Keeps the generated passwords and CAs in a Secret that the chart does not render. A tool that replaces resources
 * empties the rendered Secrets, which are then filled again from this one.
 */
import { CommandFailed } from "../output/complain.ts";
import { HTTP, unless, unlessGone, type Api, type Reference } from "./api.ts";
import { Secret, type SecretName } from "./secret.ts";
import type { SyncSettings } from "./settings.ts";

/** The key with the hash of the values that were last applied, after a "~" until that is complete. */
const APPLIED = "_applied";

/** Only the users' Secrets are named with their namespace. */
const USER_KEY = /._/;

type Settings = Pick<
  SyncSettings,
  "name" | "foundingRecord" | "trust" | "certificates" | "admin" | "users"
>;

export class Store {
  readonly #api: Api;
  readonly #settings: Settings;
  readonly #log: (text: string) => void;
  readonly #name: SecretName;
  /** The rendered Secrets without which the nodes cannot run. */
  readonly #ofNodes: readonly SecretName[];
  /** All rendered Secrets, by their key in the store. */
  readonly #rendered: ReadonlyMap<string, SecretName>;
  #lastRead: Secret | null = null;

  constructor(api: Api, settings: Settings, log: (text: string) => void) {
    const { name, admin, trust, certificates, users } = settings;
    this.#api = api;
    this.#settings = settings;
    this.#log = log;
    this.#name = { name: `${name}-store` };
    this.#ofNodes = [admin.secret, ...(certificates === null ? [] : [trust, certificates.store])];
    const all = [...this.#ofNodes, ...users.map(({ secret }) => secret)];
    this.#rendered = new Map(all.map((secret) => [keyOf(secret), secret]));
  }

  /** Like the given API, but it never returns an emptied Secret, and it stores the contents of the others. */
  readonly api: Api = async (method, reference, body) => {
    const key = keyOf(reference);
    if (reference.kind !== "secrets" || !this.#rendered.has(key))
      return this.#api(method, reference, body);
    const secret = reference as Reference<"secrets">;
    let reply = method === "GET" ? await this.#api(method, secret) : null;
    if (reply?.data === undefined || JSON.stringify(reply.data) !== this.#lastRead?.get(key)) {
      // The store is read first, so that older contents cannot overwrite newer ones.
      const store = await this.#read();
      const stored = store.get(key);
      reply = await this.#api(method, secret, body);
      if (Object.keys(reply.data ?? {}).length > 0) {
        await store.update({ [key]: JSON.stringify(reply.data) });
      } else if (stored !== undefined) {
        const metadata = { resourceVersion: reply.metadata.resourceVersion };
        reply = await this.#api("PATCH", secret, { metadata, data: JSON.parse(stored) as object });
        this.#log(`filled the Secret ${secret.name} again, which had been emptied`);
      }
    }
    return reply as never;
  };

  /** Call it before `api`. Rejects with `CommandFailed` if an existing cluster would get a new password or CA. */
  async restore(): Promise<void> {
    if ((await unless(HTTP.notFound, this.#read())) === null) await this.#checkNothingIsLost();
    const store = await Secret.own(this.#api, this.#name, this.#settings.name);
    // An application that returns must not get the password that it had before its removal.
    // The chart's CA stays, because values that replace it may be reverted.
    const removed = store.keys.filter((key) => USER_KEY.test(key) && !this.#rendered.has(key));
    await store.update(Object.fromEntries(removed.map((key) => [key, null])));
    for (const secret of this.#rendered.values()) await unlessGone(Secret.read(this.api, secret));
  }

  async applied(): Promise<string | undefined> {
    return (await this.#read()).get(APPLIED);
  }

  async noteStarted(hash: string): Promise<void> {
    await (await this.#read()).update({ [APPLIED]: `~${hash}` });
  }

  /** Does nothing if a Job with other values has started meanwhile, which may have undone some of the work. */
  async noteApplied(hash: string): Promise<void> {
    const store = await this.#read();
    if (store.get(APPLIED) === `~${hash}`) await store.update({ [APPLIED]: hash });
  }

  async #read(): Promise<Secret> {
    this.#lastRead = await Secret.read(this.#api, this.#name);
    return this.#lastRead;
  }

  async #checkNothingIsLost(): Promise<void> {
    const record = { kind: "configmaps", name: this.#settings.foundingRecord } as const;
    if ((await unless(HTTP.notFound, this.#api("GET", record))) === null) return;
    for (const secret of this.#ofNodes) {
      if ((await Secret.read(this.#api, secret)).keys.length > 0) continue;
      const { name } = this.#name;
      throw new CommandFailed(
        `the cluster exists, but the Secret ${secret.name} is empty and the Secret ${name} is missing; restore one of them, or permit new contents with "kubectl create secret generic ${name}" and then reset the administrator's password`,
      );
    }
  }
}

function keyOf({ namespace, name }: SecretName): string {
  return namespace === undefined ? name : `${namespace}_${name}`;
}
