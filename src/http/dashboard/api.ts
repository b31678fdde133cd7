/** Sends requests to the node that served the page. */
import type { ContendedLockStats } from "../../admin/contended-lock.ts";
import { currentLogin } from "./credentials.ts";
import type { ListedLock, LockDetails, LockName } from "./model/responses.ts";
import { pathSegment } from "./model/search.ts";

export type Query = Readonly<Record<string, string | number | boolean | undefined>>;

/** Requests need a timeout, because a frozen or isolated node keeps connections open, and a browser allows only six. */
const TIMEOUT_MS = 15_000;
const PROBE_MS = 3_000;

/** An error response, or with status 0, a request that received no response. */
export class ApiError extends Error {
  readonly status: number;
  readonly code: string;

  constructor(status: number, code: string, detail: string) {
    super(detail);
    this.status = status;
    this.code = code;
  }
}

/** Empty and undefined values are left out. */
export function queryString(query: Query): string {
  const given = Object.entries(query).filter(([, value]) => value !== undefined && value !== "");
  return new URLSearchParams(given.map(([name, value]) => [name, String(value)])).toString();
}

interface Init {
  readonly signal?: AbortSignal;
  /** Sent as JSON, with POST. */
  readonly body?: object;
  /** The Authorization header, if it is not the tab's login. */
  readonly login?: string;
}

/** Returns the body and headers of a successful response. */
async function requestText(
  path: string,
  { signal, body, login }: Init,
): Promise<{ text: string; headers: Headers }> {
  // The page's own URL may contain a password, which fetch rejects.
  const url = new URL(path, location.origin + location.pathname);
  const timeout = AbortSignal.timeout(TIMEOUT_MS);
  const init: RequestInit = {
    ...(body === undefined ? {} : { method: "POST", body: JSON.stringify(body) }),
    // These two headers keep the browser's own login, which has no logout, out of all requests.
    headers: {
      authorization: login ?? currentLogin() ?? "None",
      "x-requested-with": "dashboard",
      ...(body === undefined ? {} : { "content-type": "application/json" }),
    },
    signal: AbortSignal.any([timeout, ...(signal ? [signal] : [])]),
    cache: "no-store",
  };
  let response: Response;
  let text: string;
  try {
    response = await fetch(url, init);
    text = await response.text();
  } catch {
    const isLate = timeout.aborted;
    const isDatabase = isLate && path.startsWith("v1/history") && (await isNodeAlive());
    throw new ApiError(0, "", `the ${isDatabase ? "history database" : "node"} is not responding`);
  }
  if (response.ok) return { text, headers: response.headers };
  const isJson = response.headers.get("content-type")?.includes("json") === true;
  const { title = "", detail = `HTTP ${response.status} ${response.statusText}` } = (
    isJson ? JSON.parse(text) : {}
  ) as Record<string, string>;
  throw new ApiError(response.status, title, detail);
}

async function isNodeAlive(): Promise<boolean> {
  return requestText("livez", { signal: AbortSignal.timeout(PROBE_MS) }).then(
    () => true,
    () => false,
  );
}

async function request<T>(path: string, init: Init): Promise<T> {
  return JSON.parse((await requestText(path, init)).text) as T;
}

/** Rejects unless the node accepts this Authorization header. */
export async function checkLogin(login: string): Promise<void> {
  await request("v1/me", { login });
}

/** Saves all pages of a CSV response as one file. Each further page has older rows. */
export async function downloadCsv(path: string, name: string): Promise<void> {
  const pages: string[] = [];
  let heading = "";
  for (let cursor: string | null = ""; cursor !== null;) {
    const { text, headers } = await requestText(`${path}&${queryString({ cursor })}`, {});
    heading = text.slice(0, text.indexOf("\n") + 1);
    pages.unshift(text.slice(heading.length));
    cursor = headers.get("paxlock-cursor");
  }
  const href = URL.createObjectURL(new Blob([heading, ...pages]));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  URL.revokeObjectURL(href);
}

export async function get<T>(path: string, query: Query, signal: AbortSignal): Promise<T> {
  return request(`${path}${path.includes("?") ? "&" : "?"}${queryString(query)}`, { signal });
}

function lockPath({ tenant, db, key }: LockName, action = ""): string {
  return `v1/locks/${pathSegment(key)}${action}?${queryString({ tenant, db, escaped: true })}`;
}

/** Returns null if the lock is free. */
export async function getLock(name: LockName, signal: AbortSignal): Promise<LockDetails | null> {
  try {
    return await request(lockPath(name), { signal });
  } catch (thrown) {
    if (thrown instanceof ApiError && thrown.code === "FREE") return null;
    throw thrown;
  }
}

export async function getContention(
  name: LockName,
  signal: AbortSignal,
): Promise<ContendedLockStats | null> {
  const path = lockPath(name, "/contention");
  return (await request<{ lock?: ContendedLockStats }>(path, { signal })).lock ?? null;
}

/** Returns the locks of this name in all databases and tenants that the user may see. */
export async function findLock(key: string, signal: AbortSignal): Promise<readonly ListedLock[]> {
  const path = `v1/locks/${pathSegment(key)}/matches`;
  return (await get<{ locks: ListedLock[] }>(path, { escaped: true }, signal)).locks;
}

export async function intervene(
  verb: "break" | "revoke",
  name: LockName,
  { token, reason }: { readonly token: string; readonly reason: string },
): Promise<void> {
  await request(lockPath(name, `/${verb}`), {
    body: reason === "" ? { token } : { token, reason },
  });
}
