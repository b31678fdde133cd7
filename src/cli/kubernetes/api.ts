/** The few requests that the chart's pods send to the Kubernetes API. */
import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { errorMessage } from "../../base/error-message.ts";
import type { Millis } from "../../base/ids.ts";
import { Unavailable, UsageError } from "../output/complain.ts";

const ACCOUNT_DIRECTORY = "/var/run/secrets/kubernetes.io/serviceaccount";

const TIMEOUT_MS: Millis = 5_000;

export const HTTP = { unauthorized: 401, forbidden: 403, notFound: 404, conflict: 409 } as const;

interface Resource {
  readonly metadata: {
    readonly uid?: string;
    readonly resourceVersion?: string;
    readonly generation?: number;
    readonly deletionTimestamp?: string;
    readonly labels?: Readonly<Record<string, string>>;
    readonly annotations?: Readonly<Record<string, string>>;
  };
}

interface DataResource extends Resource {
  readonly data?: Readonly<Record<string, string>>;
}

export interface StatefulSet extends Resource {
  readonly spec: { readonly replicas: number };
  readonly status?: { readonly observedGeneration?: number; readonly updateRevision?: string };
}

export interface Pod extends Resource {
  readonly status?: {
    readonly containerStatuses?: readonly { readonly state?: { readonly running?: object } }[];
  };
}

interface Job extends Resource {
  readonly status?: { readonly conditions?: readonly { readonly type: string }[] };
}

export interface Resources {
  readonly jobs: Job;
  readonly configmaps: DataResource;
  readonly secrets: DataResource;
  readonly statefulsets: StatefulSet;
  readonly pods: Pod;
  readonly namespaces: Resource;
}

export interface Reference<Kind extends keyof Resources = keyof Resources> {
  readonly kind: Kind;
  /** Empty for the kind `namespaces`, which means the pod's own. */
  readonly name: string;
  /** Defaults to the pod's own. */
  readonly namespace?: string | undefined;
}

export type Method = "GET" | "POST" | "PATCH" | "APPLY" | "DELETE";

const GROUPS: { readonly [Kind in keyof Resources]?: string } = {
  statefulsets: "apis/apps",
  jobs: "apis/batch",
};

const PATCH_TYPES: { readonly [Name in Method]?: string } = {
  PATCH: "merge-patch+json",
  APPLY: "apply-patch+yaml",
};

/**
 * Sends one request. PATCH is a JSON merge patch. APPLY is a server-side apply, the only way to create a resource that
 * RBAC can limit to certain names. Rejects with {@link ApiFailure}.
 */
export type Api = <Kind extends keyof Resources>(
  method: Method,
  reference: Reference<Kind>,
  body?: object,
) => Promise<Resources[Kind]>;

export class ApiFailure extends Unavailable {
  /** The HTTP status, or 0 if there was no reply. */
  readonly status: number;

  constructor(status: number, message: string) {
    super(`Kubernetes API: ${message}`);
    this.status = status;
  }
}

/** Returns null if the request fails with `status`. */
export async function unless<Result>(
  status: number,
  reply: Promise<Result>,
): Promise<Result | null> {
  try {
    return await reply;
  } catch (thrown) {
    if (thrown instanceof ApiFailure && thrown.status === status) return null;
    throw thrown;
  }
}

/** Returns null if the resource has been deleted, or the Role that permits the request. */
export function unlessGone<Result>(reply: Promise<Result>): Promise<Result | null> {
  return unless(HTTP.forbidden, unless(HTTP.notFound, reply));
}

/** Returns the API as the pod's ServiceAccount sees it. Throws a `UsageError` outside a pod. */
export function podApi(): Api {
  const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port } = process.env;
  if (host === undefined) throw new UsageError("this command runs only in the pods of the chart");
  // The kubelet replaces the token before it expires.
  const read = (name: string): string => readFileSync(join(ACCOUNT_DIRECTORY, name), "utf8");
  return async (method, { kind, name, namespace }, body) => {
    try {
      const scope = `/${GROUPS[kind] ?? "api"}/v1/namespaces/${namespace ?? read("namespace")}`;
      const rest = kind === "namespaces" ? "" : method === "POST" ? `/${kind}` : `/${kind}/${name}`;
      const payload = body === undefined ? "" : JSON.stringify(body);
      const options = {
        ...{
          host,
          port,
          method: method === "APPLY" ? "PATCH" : method,
          ca: read("ca.crt"),
          agent: false,
        },
        path: scope + rest + (method === "APPLY" ? "?fieldManager=paxlock" : ""),
        signal: AbortSignal.timeout(TIMEOUT_MS),
        headers: {
          authorization: `Bearer ${read("token")}`,
          "content-type": `application/${PATCH_TYPES[method] ?? "json"}`,
          "content-length": Buffer.byteLength(payload),
        },
      };
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        request(options, resolve).on("error", reject).end(payload);
      });
      const reply = JSON.parse(await text(response)) as Resources[typeof kind] & {
        readonly message?: string;
      };
      const { statusCode = 0 } = response;
      if (statusCode < 300) return reply;
      throw new ApiFailure(statusCode, reply.message ?? `HTTP ${statusCode}`);
    } catch (thrown) {
      if (thrown instanceof ApiFailure) throw thrown;
      throw new ApiFailure(0, errorMessage(thrown as Error));
    }
  };
}
