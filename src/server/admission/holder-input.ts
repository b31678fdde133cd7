/** Guesses whether input that its connection has not read yet serves a holder. The answer may change only its order. */
import { lookup } from "../../commands/table.ts";
import type { NodeCore } from "../../core/node-core.ts";
import { defaultDecoderLimits, RequestDecoder } from "../../resp/decoder.ts";
import { ownerClaimOf } from "./waiting-command.ts";

/** The commands that are read in each part. A holder with a deeper pipeline waits for its own commands anyway. */
const COMMANDS_MAX = 16;

/** The longest incomplete command that is kept for the next part. */
const INCOMPLETE_BYTES_MAX = 16 * 1024;

/** The commands with which libraries check, renew or release a lock without naming its owner. */
const OWNERLESS: ReadonlySet<string> = new Set([
  ...["get", "watch", "lock.check", "expire", "pexpire", "getex"],
  ...["del", "unlink", "delex", "getdel"],
]);

const LIMITS = defaultDecoderLimits();

export type Replicas = Pick<NodeCore, "routes" | "group">;

export class HolderInput {
  /** Null unless the previous part has ended inside a command. */
  #decoder: RequestDecoder | null = null;

  /** Reads the next part of a connection's input. Returns true if a command in it may renew or release a lock. */
  read(part: Uint8Array, db: number, replicas: Replicas): boolean {
    const decoder = this.#decoder ?? new RequestDecoder(LIMITS, { authenticated: true });
    this.#decoder = null;
    decoder.feed(Buffer.from(part.buffer, part.byteOffset, part.length));
    let isFound = false;
    for (let count = 0; count < COMMANDS_MAX; count += 1) {
      const args = decoder.next();
      if (args === null) {
        const { bufferedBytes, error } = decoder;
        if (error === null && bufferedBytes > 0 && bufferedBytes <= INCOMPLETE_BYTES_MAX)
          this.#decoder = decoder;
        break;
      }
      isFound ||= mayServeHolder(args, db, replicas);
    }
    return isFound;
  }
}

function mayServeHolder(args: readonly string[], db: number, replicas: Replicas): boolean {
  const claim = OWNERLESS.has(lookup(args)?.spec.name ?? "")
    ? { keys: args.slice(1, 2), owners: [] }
    : ownerClaimOf(args);
  if (claim === null) return false;
  return claim.keys.some((key) => {
    const group = replicas.routes.groupOfKeys(db, [key]);
    const replica = replicas.routes.knows(group) ? replicas.group(group).hosted : null;
    return replica?.holds(db, key, claim.owners) ?? true;
  });
}
