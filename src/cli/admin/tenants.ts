/** `paxlock tenants`: shows each tenant's usage and limits. */
import { dictionary, list, read } from "../../admin/record.ts";
import { formatDuration } from "../../base/format-duration.ts";
import { isErrorReply } from "../../resp/reply-parser.ts";
import { withNode } from "../connection/cluster-client.ts";
import { NodeUnreachable } from "../connection/node-client.ts";
import { addressOf } from "../connection/target.ts";
import { shown } from "../locks/locks-text.ts";
import { table } from "../output/columns.ts";
import { CommandFailed, complain, EXIT } from "../output/complain.ts";
import { STATUS_WAIT_MS } from "../commands/status.ts";
import { TENANTS_COMMAND } from "../commands/tenants.ts";
import { splitOptions } from "../own-options.ts";

/** The fields of one tenant in TENANT LIST and TENANT USAGE, by their names. */
type Fields = ReadonlyMap<string, string | number>;

/** `--json` prints all fields, including those of a later release. */
const TENANTS = list(
  dictionary<string | number>({
    encode: (value) => value,
    decode: (reply) => (typeof reply === "number" || typeof reply === "string" ? reply : ""),
  }),
);

export async function tenants(argv: readonly string[]): Promise<void> {
  const split = splitOptions(argv, TENANTS_COMMAND);
  const address = addressOf(split);
  try {
    const replies = await withNode(
      address,
      async (node) => [await node.call("TENANT", "LIST"), await node.call("TENANT", "USAGE")],
      STATUS_WAIT_MS.default,
    );
    const error = replies.find(isErrorReply);
    if (error !== undefined) throw new CommandFailed(error.text);
    const [limits = [], uses = []] = replies.map((reply) => read(TENANTS, reply));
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
      ...["work-ms", "queued", "waited-ms"].map(cell),
      lease === 0 ? "" : formatDuration(lease),
    ];
  });
  const head = ["tenant", "requests/s", "locks", "waiters", "bytes"];
  head.push("work ms/s", "queued", "waited ms/s", "longest lease");
  return [...table(head, rows), ""].join("\n");
}
