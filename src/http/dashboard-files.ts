/** Serves the dashboard's static files from the build output. */
import { readFile } from "node:fs/promises";
import type { FastifyInstance } from "fastify";

const FILES = [
  ["/", "index.html", "text/html"],
  ["/dashboard.css", "dashboard.css", "text/css"],
  ["/dashboard.js", "dashboard.js", "text/javascript"],
] as const;

export const DASHBOARD_PATHS: readonly string[] = FILES.map(([path]) => path);

/** Keys and owners are untrusted, so the page may load and run only its own resources. */
const HEADERS = {
  "content-security-policy":
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  "referrer-policy": "no-referrer",
  "x-content-type-options": "nosniff",
  // Makes browsers load the matching dashboard version after an upgrade.
  "cache-control": "no-cache",
} as const;

export function dashboard(routes: FastifyInstance): void {
  for (const [url, name, type] of FILES) {
    routes.get(url, { schema: { hide: true } }, async (_, reply) => {
      const content = await readFile(new URL(`dashboard/${name}`, import.meta.url));
      return reply.headers(HEADERS).type(type).send(content);
    });
  }
}
