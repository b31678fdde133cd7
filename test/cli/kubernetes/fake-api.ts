/** The Kubernetes API in memory, with the conflicts of the real one. Like that, it omits empty data. */
import { ApiFailure, HTTP, type Api, type Resources } from "../../../src/cli/kubernetes/api.ts";

interface Stored {
  readonly metadata: { readonly resourceVersion?: string };
  readonly data?: Readonly<Record<string, string | null>>;
}

export class FakeApi {
  /** By `kind/name`. */
  readonly resources = new Map<string, object>();
  /** Fails every request with this HTTP status. 0 is an unreachable server. */
  failure: number | null = null;
  /** Fails all writes after this many. */
  writesLeft = Infinity;
  #version = 0;

  readonly api: Api = async (method, { kind, name }, body) => {
    await Promise.resolve();
    if (this.failure !== null) throw new ApiFailure(this.failure, "planted failure");
    const key = `${kind}/${name}`;
    if (method === "APPLY" && !this.resources.has(key)) this.putSecret(name);
    if (method === "APPLY") return this.resources.get(key) as Resources[typeof kind];
    if (method !== "GET" && (this.writesLeft -= 1) < 0) throw new ApiFailure(0, "planted failure");
    const [stored, sent] = [this.resources.get(key), body] as (Stored | undefined)[];
    if (method !== "POST" && stored === undefined) throw new ApiFailure(HTTP.notFound, key);
    if (method === "DELETE") this.resources.delete(key);
    if (method === "GET" || method === "DELETE") return stored as Resources[typeof kind];
    const isStale = sent?.metadata.resourceVersion !== stored?.metadata.resourceVersion;
    if (isStale) throw new ApiFailure(HTTP.conflict, key);
    const data = Object.entries({ ...stored?.data, ...sent?.data }).filter(
      ([, value]) => value !== null,
    );
    this.resources.set(key, {
      metadata: { resourceVersion: String((this.#version += 1)) },
      ...(data.length > 0 && { data: Object.fromEntries(data) }),
    });
    return this.resources.get(key) as Resources[typeof kind];
  };

  putSecret(name: string, texts: Readonly<Record<string, string>> = {}): void {
    const data = Object.entries(texts).map(([key, text]) => [
      key,
      Buffer.from(text).toString("base64"),
    ]);
    this.resources.set(`secrets/${name}`, {
      metadata: { resourceVersion: String((this.#version += 1)) },
      ...(data.length > 0 && { data: Object.fromEntries(data) as object }),
    });
  }

  secret(name: string, key: string): string {
    const { data } = this.resources.get(`secrets/${name}`) as Stored;
    return Buffer.from(data?.[key] ?? "", "base64").toString();
  }
}
