/** Searches the namespaces that a command's output does not cover, so that a lock held there is not taken for free. */
import type { Client } from "../../client/client.ts";
import { PaxlockError, RefusedError, WrongModeError } from "../../client/errors.ts";
import { messageOf } from "../connection/lock-client.ts";
import { plural } from "./locks-text.ts";
import { namespaceText, type Namespace, type Namespaces } from "./namespaces.ts";

export interface Coverage {
  /** Words such as ` in database 0`, with a leading space. Empty if the cluster uses no other namespace. */
  readonly where: string;
  /** One sentence for each match elsewhere, and for each reason why the search is incomplete. */
  readonly notes: readonly string[];
}

/** `describe` returns the matches in one namespace, in words that follow "has", or null if there are none. */
export async function searchOthers(
  namespaces: Namespaces,
  covered: readonly Namespace[],
  describe: (client: Client) => Promise<string | null>,
): Promise<Coverage> {
  const notes = new Set<string>();
  let isUnavailable = false;
  const attempt = async <T>(kind: string, request: () => Promise<T>): Promise<T | undefined> => {
    try {
      // Skip the remaining requests once the cluster is unavailable, because each would wait for its own timeout.
      return isUnavailable ? undefined : await request();
    } catch (thrown) {
      if (!(thrown instanceof PaxlockError)) throw thrown;
      const code = thrown instanceof RefusedError ? thrown.serverCode : null;
      // The key is not a lock in this namespace, or a split has given the namespace to another cluster.
      if (thrown instanceof WrongModeError || code === "WRONGCLUSTER") return undefined;
      isUnavailable = code === null;
      const cause = code === "NOPERM" ? "this user lacks the permission" : messageOf(thrown);
      notes.add(
        `Not all ${isUnavailable ? "databases and tenants" : kind} were searched: ${cause}.`,
      );
      return undefined;
    }
  };

  const tenants = await attempt("tenants", async () => namespaces.tenants());
  if (tenants === null) return { where: " in this user's tenant", notes: [] };
  const databases = (await attempt("databases", async () => namespaces.databases())) ?? [0];
  const others = [...databases, ...(tenants ?? [])].filter((one) => !covered.includes(one));
  for (const other of others) {
    const [kind, option] =
      typeof other === "number" ? ["databases", "--db"] : ["tenants", "--tenant"];
    const found = await attempt(kind, async () => describe(namespaces.client(other)));
    if (typeof found === "string")
      notes.add(`Note: ${namespaceText(other)} has ${found}; use ${option} ${other}`);
  }
  const scope =
    covered.length === 1 ? namespaceText(covered[0] ?? 0) : `databases ${covered.join(", ")}`;
  return { where: others.length + notes.size === 0 ? "" : ` in ${scope}`, notes: [...notes] };
}

/** Searches for locks named `key` outside the selected namespace. */
export async function searchKey(namespaces: Namespaces, key: string): Promise<Coverage> {
  return searchOthers(namespaces, [namespaces.selected], async (client) => {
    const { holders = [], waiters = 0 } = (await client.info(key)) ?? {};
    if (holders.length + waiters === 0) return null;
    return `a lock of this name with ${plural(holders.length, "holder")} and ${plural(waiters, "waiter")}`;
  });
}

export function notesText({ notes }: Coverage): string {
  return notes.map((note) => `${note}\n`).join("");
}
