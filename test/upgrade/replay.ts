/** Replays the whole log of a data directory to get the state of each group. */
import type { LogIndex } from "../../src/base/ids.ts";
import type { AcceptedRecord } from "../../src/base/ports.ts";
import { Prng } from "../../src/base/prng.ts";
import type { Reply } from "../../src/base/reply.ts";
import { REDIS_VERSION } from "../../src/commands/redis/redis-version.ts";
import { machineCommands } from "../../src/commands/machine-commands.ts";
import { guarded } from "../../src/machine/moves/guard.ts";
import { createLuaEngine } from "../../src/machine/script/engine.ts";
import { loadLua } from "../../src/node/load-lua.ts";
import { recoverGroup } from "../../src/node/recovery.ts";
import { isMembersValue } from "../../src/paxos/members.ts";
import { HASHES } from "../../src/server/hashes.ts";
import { openFolder } from "../../src/storage/folder.ts";
import { scan } from "../../src/storage/recovery.ts";
import { decodeEntry } from "../../src/wire/entry-codec.ts";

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

/** Applies every entry that the folder's log has, in order, as if all of them had been chosen. */
export async function replay(directory: string): Promise<readonly GroupState[]> {
  const scripts = createLuaEngine(await loadLua(), { hashes: HASHES, redisVersion: REDIS_VERSION });
  const nobody = { clusterId: "", nodeId: 1, groups: 1, createdBy: "", incarnation: "" };
  const folder = await openFolder({ directory, create: { ...nobody, initialMembers: "" } });
  try {
    const { nodeId, groups } = folder.meta;
    const { recovery } = scan(folder);
    // Groups that were added later also have a log.
    return Array.from({ length: Math.max(groups, recovery.groups) }, (_, id) => {
      const { machine } = recoverGroup({
        ...{ id, self: nodeId, recovery, random: new Prng(1) },
        machine: { groups, scripts, commands: machineCommands },
        initialMembers: [1, 2, 3].map((member) => ({ id: member, voter: true, address: "" })),
      });
      const checkpoint = machine.appliedIndex;
      const log = new Map<LogIndex, AcceptedRecord>();
      recovery.log(id, (record) => log.set(record.index, record));
      for (const { index, value } of [...log.values()].sort((a, b) => a.index - b.index)) {
        if (index <= checkpoint || value.length === 0 || isMembersValue(value)) continue;
        const entry = decodeEntry(value);
        if (entry === null) throw new Error(`log index ${index} of group ${id} is no entry`);
        machine.apply(entry, index);
      }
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
