/**
 * Validates the body and query of a request against the route's schema. A value of another type is converted only if
 * the conversion is lossless, as from `"5000"` to `5000`. Every error names the field.
 */
import { isUtf8 } from "node:buffer";
import type { FastifyInstance, FastifySchemaValidationError } from "fastify";
import { NumberLiteral } from "./json-body.ts";
import { badRequest } from "./problem.ts";

interface FieldSchema {
  readonly type: "string" | "integer" | "boolean";
  readonly minimum?: number;
}

interface ObjectSchema {
  readonly properties: Readonly<Record<string, FieldSchema>>;
  readonly additionalProperties?: boolean;
}

/** Free text. Only these fields take `true` or `false` as text: as an owner, it would be shared by many clients. */
const NOTES: ReadonlySet<string> = new Set(["data", "reason"]);

const DECIMAL = /^[+-]?([0-9]+)(?:\.([0-9]*))?(?:[eE]([+-]?[0-9]+))?$/;

/** Fastify options that turn off Ajv's own, lossy conversions. */
export const VALIDATION_OPTIONS = {
  ajv: { customOptions: { coerceTypes: false, removeAdditional: false } },
  schemaErrorFormatter: ([error]: readonly FastifySchemaValidationError[], part: string): Error =>
    badRequest(error === undefined ? `the ${part} is invalid` : describeError(error, part)),
} as const;

/** Converts the fields of each request before Ajv validates them. A missing body counts as `{}`. */
export function convertFields(routes: FastifyInstance): void {
  routes.addHook("preValidation", async (request) => {
    const { body, querystring } = request.routeOptions.schema ?? {};
    if (querystring !== undefined) {
      requireUtf8(request.url);
      request.query = convert(request.query as object, querystring as ObjectSchema, "querystring");
    }
    if (body === undefined) return;
    const { body: given = {} } = request;
    if (typeof given !== "object" || given === null || Array.isArray(given)) {
      throw badRequest("the request body must be a JSON object");
    }
    request.body = convert(given, body as ObjectSchema, "body");
  });
}

/**
 * Rejects a query whose percent-escapes are not valid UTF-8. The query parser leaves those undecoded, so the owner
 * `%FF` would equal the owner `%25FF`.
 */
function requireUtf8(url: string): void {
  const query = /\?(.*)/.exec(url)?.[1] ?? "";
  for (const parameter of query.split("&")) {
    // Clients send a literal `%` without escaping it; the parser takes that value as it is.
    if (/%(?![0-9a-f]{2})/i.test(parameter)) continue;
    const bytes = parameter.replace(/%(..)/g, (_, hex: string) =>
      String.fromCharCode(parseInt(hex, 16)),
    );
    if (isUtf8(Buffer.from(bytes, "latin1"))) continue;
    const [name = ""] = parameter.split("=", 1);
    throw badRequest(`${label("querystring", name)} is not percent-encoded UTF-8`);
  }
}

function convert(given: object, schema: ObjectSchema, part: string): object {
  const fields = new Map(Object.entries(schema.properties));
  const converted = new Map<string, unknown>();
  for (const [name, value] of Object.entries(given) as [string, unknown][]) {
    const field = fields.get(name);
    const subject = label(part, name);
    if (field === undefined) {
      if (schema.additionalProperties !== false) continue;
      throw badRequest(`unknown ${subject}; expected one of ${[...fields.keys()].join(", ")}`);
    }
    if (value === null) {
      // Many encoders write null for an unset field. Where 0 means "none", null also clears the setting.
      if (field.minimum === 0) converted.set(name, 0);
    } else if (part === "querystring" && Array.isArray(value)) {
      throw badRequest(`${subject} is given more than once`);
    } else if (field.type === "string") {
      const isNote = typeof value === "boolean" && NOTES.has(name);
      converted.set(name, isNote ? String(value) : toText(value, subject));
    } else if (field.type === "integer") {
      converted.set(name, toInteger(value, subject));
    } else {
      if (value !== "true" && value !== "false") {
        throw badRequest(`${subject} must be true or false`);
      }
      converted.set(name, value === "true");
    }
  }
  return Object.fromEntries(converted);
}

function toText(value: unknown, subject: string): string {
  if (value instanceof NumberLiteral) {
    if (/^-?[0-9]+$/.test(value.text)) return value.text;
    const number = exactNumber(value.text);
    if (number !== null) return String(number);
    throw badRequest(`${subject} is a number that would be rounded; send it as a string`);
  }
  if (typeof value !== "string") throw badRequest(`${subject} must be a string`);
  // UTF-8 encodes every unpaired surrogate as U+FFFD, so different strings would become equal.
  if (/\p{Surrogate}/u.test(value)) {
    throw badRequest(`${subject} is not valid Unicode: it contains an unpaired surrogate`);
  }
  return value;
}

function toInteger(value: unknown, subject: string): number {
  const text = value instanceof NumberLiteral ? value.text : value;
  const number = typeof text === "string" ? exactNumber(text.trim()) : null;
  if (number !== null && Number.isInteger(number)) return number;
  const isTooLarge = typeof text === "string" && Number(text) > Number.MAX_SAFE_INTEGER;
  throw badRequest(`${subject} ${isTooLarge ? "is too large" : "must be an integer"}`);
}

/** The value of a decimal literal; null if it is no such literal, or would print as a different number. */
function exactNumber(text: string): number | null {
  const number = Number(text);
  const written = normalize(text);
  return written !== null && written === normalize(String(number)) ? number : null;
}

/** One spelling for each magnitude: `5000`, `5000.0` and `5e3` all become `5e3`. */
function normalize(text: string): string | null {
  const [, whole, fraction = "", exponent = "0"] = DECIMAL.exec(text) ?? [];
  if (whole === undefined) return null;
  const digits = `${whole}${fraction}`.replace(/^0+/, "");
  let end = digits.length;
  while (digits[end - 1] === "0") end -= 1;
  if (end === 0) return "0";
  return `${digits.slice(0, end)}e${Number(exponent) - fraction.length + digits.length - end}`;
}

function label(part: string, name: string): string {
  return `${part === "body" ? "field" : "parameter"} ${JSON.stringify(name)}`;
}

function describeError(error: FastifySchemaValidationError, part: string): string {
  const { keyword, instancePath, params, message = "is invalid" } = error;
  const subject = label(part, instancePath.slice(1));
  switch (keyword) {
    case "required":
      return `${label(part, String(params["missingProperty"]))} is required`;
    case "enum":
      return `${subject} must be one of ${(params["allowedValues"] as string[]).join(", ")}`;
    case "minLength":
      return `${subject} must not be empty`;
    case "minProperties":
      return "the request body must have at least one field";
    default:
      return `${subject} ${message}`;
  }
}
