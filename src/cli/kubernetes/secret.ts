/** Reads and updates a Secret. */
import { CommandFailed } from "../output/complain.ts";
import type { Api, Method, Reference } from "./api.ts";

export type SecretName = Omit<Reference, "kind">;

export class Secret {
  readonly #api: Api;
  readonly #reference: Reference<"secrets">;
  #version: string | undefined;
  #data: Readonly<Record<string, string>> = {};

  private constructor(api: Api, name: SecretName) {
    this.#api = api;
    this.#reference = { kind: "secrets", name: name.name, namespace: name.namespace };
  }

  static async read(api: Api, name: SecretName): Promise<Secret> {
    const secret = new Secret(api, name);
    await secret.#send("GET");
    return secret;
  }

  /** Reads a Secret that the chart does not render, and creates it if necessary. `app` is its label. */
  static async own(api: Api, { name }: SecretName, app: string): Promise<Secret> {
    const secret = new Secret(api, { name });
    const metadata = { name, labels: { app } };
    await secret.#send("APPLY", { apiVersion: "v1", kind: "Secret", metadata });
    return secret;
  }

  get keys(): string[] {
    return Object.keys(this.#data);
  }

  get(key: string): string | undefined {
    const value = this.#data[key];
    return value === undefined ? undefined : Buffer.from(value, "base64").toString();
  }

  /** Throws `CommandFailed` if the key is missing or empty. */
  require(key: string): string {
    const value = this.get(key) ?? "";
    if (value === "") throw new CommandFailed(`the Secret ${this.#reference.name} has no ${key}`);
    return value;
  }

  /** Sets the keys together, and deletes those that are null. Rejects if the Secret has changed since it was read. */
  async update(values: Readonly<Record<string, string | null>>): Promise<void> {
    const changes = Object.entries(values)
      .filter(([key, value]) => (this.get(key) ?? null) !== value)
      .map(([key, value]) => [key, value && Buffer.from(value).toString("base64")] as const);
    if (changes.length === 0) return;
    const metadata = { resourceVersion: this.#version };
    await this.#send("PATCH", { metadata, data: Object.fromEntries(changes) });
  }

  async #send(method: Method, body?: object): Promise<void> {
    const { metadata, data = {} } = await this.#api(method, this.#reference, body);
    this.#version = metadata.resourceVersion;
    this.#data = data;
  }
}
