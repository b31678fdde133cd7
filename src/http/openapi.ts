/** Builds `/openapi.json` from the schemas of the routes. */
import { isDeepStrictEqual } from "node:util";
import swagger from "@fastify/swagger";
import type { FastifyInstance } from "fastify";
import { VERSION } from "../config/version.ts";

const LOGINS = {
  basic: { type: "http", scheme: "basic" },
  bearer: {
    type: "http",
    scheme: "bearer",
    description: "`user:password`, or only the password for the default user",
  },
} as const;

export async function serveOpenApi(routes: FastifyInstance): Promise<void> {
  // Response schemas are documentation only.
  routes.setSerializerCompiler(() => (data) => JSON.stringify(data));
  await routes.register(swagger, {
    openapi: {
      openapi: "3.1.0",
      info: { title: "Paxlock", version: VERSION },
      components: { securitySchemes: LOGINS },
      // Credentials are optional if the default user has no password.
      security: [{ basic: [] }, { bearer: [] }, {}],
    },
    transformObject: (document) =>
      "openapiObject" in document ? withNamedSchemas(withCorrections(document.openapiObject)) : {},
  });
  routes.get("/openapi.json", { schema: { hide: true } }, async () => routes.swagger());
}

interface Operation {
  readonly parameters?: { readonly in: string }[];
  readonly requestBody: { required: boolean };
}

function withCorrections<Document extends { readonly paths?: object }>(
  document: Document,
): Document {
  for (const [url, path] of Object.entries(document.paths ?? {}) as [
    string,
    Record<string, Operation>,
  ][]) {
    for (const { parameters, requestBody } of Object.values(path)) {
      // Generators order arguments as the document does, and a lock's key should come before its owner.
      parameters?.sort((one, other) => Number(other.in === "path") - Number(one.in === "path"));
      // The plugin marks every request body as required.
      if (/\/(break|revoke)$/.test(url)) requestBody.required = false;
    }
  }
  return document;
}

/** Moves every object schema that has a title to `components.schemas`, where code generators look for type names. */
function withNamedSchemas<
  Document extends { readonly paths?: object; readonly components?: object },
>(document: Document): Document {
  const schemas: Record<string, object> = {};
  const withReferences = (part: unknown): unknown => {
    if (Array.isArray(part)) return part.map(withReferences);
    if (typeof part !== "object" || part === null) return part;
    const copy = Object.fromEntries(
      Object.entries(part).map(([name, value]) => [name, withReferences(value)]),
    );
    const { title, type, description, ...rest } = copy;
    if (typeof title !== "string") return copy;
    const schema = { type: "object", ...rest };
    schemas[title] ??= schema;
    if (!isDeepStrictEqual(schemas[title], schema))
      throw new Error(`two schemas are named ${title}`);
    const reference = { $ref: `#/components/schemas/${title}` };
    const isNullable = Array.isArray(type);
    return { ...(isNullable ? { oneOf: [reference, { type: "null" }] } : reference), description };
  };
  const paths = withReferences(document.paths);
  return { ...document, paths, components: { ...document.components, schemas } };
}
