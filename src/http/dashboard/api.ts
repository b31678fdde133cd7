/** Sends requests to the node that served the page. The browser adds the user's credentials. */
import type { ListedLock, LockDetails, LockName } from "./model/responses.ts";
import { pathSegment } from "./model/search.ts";

export type Query = Readonly<Record<string, string | number | boolean | undefined>>;

/** Requests need a timeout, because a frozen or isolated node keeps connections open, and a browser allows only six. */
const TIMEOUT_MS = 15_000;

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

async function request<T>(path: string, init: RequestInit): Promise<T> {
  // The page's own URL may contain a password, which fetch rejects.
  const url = new URL(path, location.origin + location.pathname);
  const signal = AbortSignal.any([
    AbortSignal.timeout(TIMEOUT_MS),
    ...(init.signal ? [init.signal] : []),
  ]);
  let response: Response;
  let text: string;
  try {
    response = await fetch(url, { ...init, signal, cache: "no-store" });
    text = await response.text();
  } catch {
    throw new ApiError(0, "", "the node is not responding");
  }
  const isJson = response.headers.get("content-type")?.includes("json") === true;
  const body: unknown = isJson ? JSON.parse(text) : {};
  if (response.ok && isJson) return body as T;
  const { title = "", detail = `HTTP ${response.status} ${response.statusText}` } = body as Record<
    string,
    string
  >;
  throw new ApiError(response.status, title, detail);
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
  const send = async (body: object): Promise<unknown> =>
    request(lockPath(name, `/${verb}`), {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(reason === "" ? body : { ...body, reason }),
    });
  try {
    await send({ token });
  } catch (thrown) {
    if (!(thrown instanceof ApiError) || !thrown.message.startsWith("syntax error")) throw thrown;
    // During an upgrade, the cluster may not support the token precondition yet, so check the token here.
    const holders = (await getLock(name, AbortSignal.timeout(TIMEOUT_MS)))?.holders ?? [];
    if (!holders.some((holder) => holder.token === token)) {
      throw new ApiError(409, "NOTHELD", "the lock has been released or has changed hands");
    }
    await send({});
  }
}
