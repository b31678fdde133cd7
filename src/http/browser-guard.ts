/**
 * Blocks cross-site requests and DNS rebinding, so that a malicious web page cannot use the HTTP API through
 * a visitor's browser.
 */
import { isIP } from "node:net";
import type { FastifyRequest } from "fastify";
import { declaresJson } from "./json-body.ts";
import type { Problem } from "./problem.ts";

/**
 * Returns an error for a possible cross-site request forgery, or null. Any page may send a POST without a body, and the
 * browser adds cached credentials to it. Other methods and JSON bodies need a CORS preflight, which this server never
 * approves.
 */
export function crossSiteProblem(request: FastifyRequest): Problem | null {
  const { origin, host } = request.headers;
  if (request.method !== "POST" || origin === undefined || declaresJson(request)) return null;
  if (origin === `http://${host}` || origin === `https://${host}`) return null;
  const detail = `a request from the origin ${JSON.stringify(origin)} must have the Content-Type application/json`;
  return { status: 403, code: "DENIED", detail };
}

/**
 * Returns an error for a host name that is not allowed, or null. With DNS rebinding, a page can point its own host name
 * at this node. The check is for users who need no password.
 *
 * With protected mode off and no allowed hosts, programs may use any name for the node. Then only requests with an
 * Origin header are checked. Browsers send that header with every method except GET and HEAD.
 */
export function hostProblem(
  { hostname, headers }: FastifyRequest,
  allowedHosts: readonly string[],
  protectedMode: boolean,
): Problem | null {
  if (!protectedMode && allowedHosts.length === 0 && headers.origin === undefined) return null;
  const name = hostname.toLowerCase();
  if (name === "localhost" || isIP(name.replace(/^\[|\]$/g, "")) > 0) return null;
  if (allowedHosts.some((allowed) => allowed === "*" || allowed.toLowerCase() === name)) {
    return null;
  }
  const detail = `the Host header names ${JSON.stringify(hostname)}, which is not allowed without a password; use an IP address or localhost, add the name to --http-allowed-hosts, or set --requirepass`;
  return { status: 403, code: "DENIED", detail };
}
