/** Replays the whole log of a data directory to get the state of each group. */
import { replay as replayGroup } from "../../src/backup/replay.ts";
import type { LogIndex } from "../../src/base/ids.ts";
import type { Reply } from "../../src/base/reply.ts";
import { REDIS_VERSION } from "../../src/commands/redis/redis-version.ts";
import { machineCommands } from "../../src/commands/machine-commands.ts";
import { guarded } from "../../src/machine/moves/guard.ts";
import { createLuaEngine } from "../../src/machine/script/engine.ts";
import { frozenMachines } from "../../src/node/load-frozen.ts";
import { loadLua } from "../../src/node/load-lua.ts";
import { newMachine } from "../../src/node/recovery.ts";
import { HASHES } from "../../src/server/hashes.ts";
import { openFolder } from "../../src/storage/folder.ts";
import { scan } from "../../src/storage/recovery.ts";

export interface GroupState {
  readonly checkpoint: LogIndex;
  /** The last applied log index, under the name that the recordings use. */
  readonly slot: LogIndex;
  readonly digest: string;
  readonly waiters: number;
  readonly sessions: number;
  readonly tickets: number;
  readonly scripts: number;
  /** The locks in the format of LOCK.LIST. */
  readonly locks: Reply;
}

/** Applies every entry that the folder's log has, in order, as if all of them had been chosen. An old state is migrated. */
export async function replay(directory: string): Promise<readonly GroupState[]> {
  const scripts = createLuaEngine(await loadLua(), { hashes: HASHES, redisVersion: REDIS_VERSION });
  const nobody = { clusterId: "", nodeId: 1, groups: 1, createdBy: "", incarnation: "" };
  const folder = await openFolder({ directory, create: { ...nobody, initialMembers: "" } });
  try {
    const { groups } = folder.meta;
    const { recovery } = scan(folder);
    // Groups that were added later also have a log.
    return Array.from({ length: Math.max(groups, recovery.groups) }, (_, id) => {
      const head = recovery.checkpoint(id);
      const checkpoint = head?.appliedIndex ?? 0;
      const rows: { row: number; bytes: Uint8Array }[] = [];
      recovery.rows(id, (row, bytes) => rows.push({ row, bytes: bytes.slice() }));
      const log = new Map<LogIndex, Uint8Array>();
      recovery.log(id, ({ index, value }) => log.set(index, value));
      const { machine, omission } = replayGroup({
        id,
        stored:
          head === null || checkpoint === 0
            ? null
            : { ...head, rows: rows.sort((a, b) => a.row - b.row) },
        valueAt: (index) => log.get(index) ?? new Uint8Array(),
        last: Math.max(checkpoint, ...log.keys()),
        newFrozen: frozenMachines(groups),
        newMachine: () => newMachine({ groups, scripts, commands: machineCommands }, id),
      });
      if (omission !== undefined)
        throw new Error(`entries were left out: ${JSON.stringify(omission)}`);
      const clocks = { nowMs: machine.nowMs, wallMs: 0 };
      const everything = {
        cursor: 0,
        count: 10_000,
        match: null,
        owner: null,
        which: "all",
      } as const;
      const list = { kind: "lock-list", db: 0, ...everything } as const;
      const { version } = machine.inspect.ownership.facts;
      return {
        checkpoint,
        slot: machine.appliedIndex,
        digest: machine.digest(),
        waiters: machine.inspect.waiterCount,
        sessions: machine.inspect.sessionCount,
        tickets: machine.inspect.ticketCount,
        scripts: machine.inspect.scriptCount,
        locks: machine.read(version === 0 ? list : guarded(list, { version }), clocks),
      };
    });
  } finally {
    folder.close();
  }
}
