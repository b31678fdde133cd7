/** `paxlock tenants`: shows each tenant's usage and limits. */
import { isErrorReply } from "../../resp/reply-parser.ts";
import type { ClientReply } from "../../resp/reply-parser.ts";
import { complain, EXIT } from "../output/complain.ts";
import { shown, time } from "../locks/locks-text.ts";
import { NodeClient, NodeUnreachable } from "../connection/node-client.ts";
import { STATUS_WAIT_MS, TENANTS_COMMAND } from "../own-commands.ts";
import { splitOptions } from "../own-options.ts";
import { table } from "../output/columns.ts";
import { addressOf } from "../connection/target.ts";

/** The fields of one tenant in TENANT LIST and TENANT USAGE, by their names. */
type Fields = ReadonlyMap<string, string | number>;

export async function tenants(argv: readonly string[]): Promise<void> {
  const split = splitOptions(argv, TENANTS_COMMAND);
  const address = addressOf(split);
  try {
    const client = await NodeClient.open(address, STATUS_WAIT_MS.default);
    const replies = [await client.call("TENANT", "LIST"), await client.call("TENANT", "USAGE")];
    client.close();
    const refusal = replies.find(isErrorReply);
    if (refusal !== undefined) {
      complain(refusal.text, EXIT.failed);
      return;
    }
    const [limits = [], uses = []] = replies.map(fieldsOf);
    process.stdout.write(split.own.has("json") ? json(limits, uses) : text(limits, uses));
  } catch (thrown) {
    if (!(thrown instanceof NodeUnreachable)) throw thrown;
    complain(thrown.message, EXIT.failed);
  }
}

/** Returns a tenant's usage fields, or none if the tenant was deleted between TENANT LIST and TENANT USAGE. */
function useOf(limits: Fields, uses: readonly Fields[]): Fields {
  return uses.find((use) => use.get("name") === limits.get("name")) ?? new Map();
}

function json(limits: readonly Fields[], uses: readonly Fields[]): string {
  return limits
    .map((of) => {
      const { name, ...limit } = Object.fromEntries(of);
      const { name: _, ...use } = Object.fromEntries(useOf(of, uses));
      return `${JSON.stringify({ name, use, limit })}\n`;
    })
    .join("");
}

function text(limits: readonly Fields[], uses: readonly Fields[]): string {
  if (limits.length === 0) return "No tenants.\n";
  const rows = limits.map((of) => {
    const use = useOf(of, uses);
    const cell = (field: string): string => {
      const limit = Number(of.get(field) ?? 0);
      return `${use.get(field) ?? 0}${limit === 0 ? "" : ` of ${limit}`}`;
    };
    const lease = Number(of.get("lease") ?? 0);
    return [
      shown(String(of.get("name"))),
      ...["rate", "locks", "waiters", "bytes"].map(cell),
      lease === 0 ? "" : time(lease),
    ];
  });
  const head = ["tenant", "requests/s", "locks", "waiters", "bytes", "longest lease"];
  return [...table(head, rows), ""].join("\n");
}

/** Parses an array of maps. RESP2 encodes each map as a flat list of names and values. */
function fieldsOf(reply: ClientReply): readonly Fields[] {
  const maps = Array.isArray(reply) ? (reply as readonly ClientReply[]) : [];
  return maps.map((flat) => {
    const fields = new Map<string, string | number>();
    const items = Array.isArray(flat) ? (flat as readonly (string | number)[]) : [];
    for (let index = 0; index + 1 < items.length; index += 2) {
      fields.set(String(items[index]), items[index + 1] ?? "");
    }
    return fields;
  });
}
