/** Ends every kind of lock request in every way, on three real nodes, and checks that the reply is true. */
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import type { Ending } from "./schedules/endings.ts";
import { CASE_COUNT, INTERRUPTIONS, runEnding } from "./schedules/endings.ts";
import {
  crash,
  DEAFEN_FOLLOWER,
  freeze,
  isolate,
  MOVE_SLOT,
  MUTE_FOLLOWER,
  SLOW_DISKS,
} from "./schedules/faults.ts";

/** Within the short lease, beyond it, and beyond the wait and the session. */
const LENGTHS = [150, 2_000, 9_000];

const FAULTS: readonly Pick<Ending, "fault" | "faultMs" | "groups">[] = [
  ...[isolate("follower"), freeze("follower"), DEAFEN_FOLLOWER, MUTE_FOLLOWER].flatMap((fault) =>
    LENGTHS.map((faultMs) => ({ fault, faultMs, groups: 1 })),
  ),
  ...[crash("leader"), freeze("leader"), SLOW_DISKS].map((fault) => ({
    fault,
    faultMs: 2_000,
    groups: 1,
  })),
  { fault: MOVE_SLOT, faultMs: 0, groups: 2 },
];

suite(
  "sim/endings",
  (test) => {
    for (const [path, subject] of [
      ["directly", "requests are sent directly"],
      ["through an agent", "requests are sent through an agent"],
    ] as const) {
      for (const interruption of INTERRUPTIONS) {
        const title = `${subject}, and interrupted by ${interruption}`;
        test(`[L20] ${title}`, () => {
          const counts = new Map<string, number>();
          for (const { fault, faultMs, groups } of FAULTS) {
            try {
              for (const kind of runEnding({ path, interruption, fault, faultMs, groups }))
                counts.set(kind, (counts.get(kind) ?? 0) + 1);
            } catch (cause) {
              throw new Error(`${String(cause)}\n${fault.name} for ${faultMs} ms`, { cause });
            }
          }
          const replies = [...counts].map(([kind, count]) => `${count} ${kind}`).join(", ");
          console.log(`summary: ${title}: ${FAULTS.length * CASE_COUNT} cases: ${replies}`);
          // The rule would also hold if every reply were UNKNOWN.
          const denied = (counts.get("nil") ?? 0) + (counts.get("TRYAGAIN") ?? 0);
          assert.ok(denied > FAULTS.length * 10 && counts.has("grant"), replies);
        });
      }
    }
  },
  { timeoutMs: 600_000 },
);
