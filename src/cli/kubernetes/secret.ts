/** Reads and updates a Secret. */
import type { Api, Reference } from "./api.ts";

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

  get keys(): string[] {
    return Object.keys(this.#data);
  }

  get(key: string): string | undefined {
    const value = this.#data[key];
    return value === undefined ? undefined : Buffer.from(value, "base64").toString();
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

  async #send(method: "GET" | "PATCH", body?: object): Promise<void> {
    const { metadata, data = {} } = await this.#api(method, this.#reference, body);
    this.#version = metadata.resourceVersion;
    this.#data = data;
  }
}
