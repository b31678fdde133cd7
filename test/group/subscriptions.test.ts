/** The subscription table: filters, stages, demand, and changes during a delivery. */
import * as assert from "uvu/assert";
import type { EventFilter } from "../../src/group/subscriptions.ts";
import { Subscriptions } from "../../src/group/subscriptions.ts";
import type { GroupEvent } from "../../src/machine/events.ts";
import { demandFor } from "../../src/machine/events.ts";
import { ticketId } from "../../src/machine/locks/tickets/ticket-id.ts";
import { lockEvent } from "../support/events.ts";
import { suite } from "../support/suite.ts";

const AT = { group: 1, index: 7 } as const;
const WAIT = { ...AT, kind: "wait-ended", node: 1, boot: 1, request: 1, reply: null } as const;

const ENTRY: readonly GroupEvent[] = [
  lockEvent({ ...AT, position: 1, key: "a", session: "s" }),
  lockEvent({ ...AT, position: 2, key: "b", kind: "released" }),
  lockEvent({ ...AT, position: 3, key: "a", db: 1 }),
  { ...AT, position: 4, kind: "lock-changed", db: 1, key: null },
  { ...WAIT, position: 5, session: "s", ticket: 9, elsewhere: false, endsMs: 0 },
  { ...AT, position: 6, kind: "document", name: "ownership" },
];

/** Returns the positions that one listener with these subscriptions receives, one list per call. */
function received(...filters: readonly EventFilter[]): number[][] {
  const table = new Subscriptions();
  const calls: number[][] = [];
  const listener = (events: readonly GroupEvent[]): void => {
    calls.push(events.map(({ position }) => position));
  };
  for (const filter of filters) table.subscribe(filter, listener);
  table.deliver("notify", ENTRY);
  return calls;
}

suite("group/subscriptions", (test) => {
  test("a listener is called once per entry, with the events of its kinds, group and stage", () => {
    assert.equal(received({ kinds: ["released", "acquired"] }), [[1, 2, 3]]);
    assert.equal(received({ kinds: ["released"], group: 1 }), [[2]]);
    assert.equal(received({ kinds: ["released"], group: 0 }), []);
    assert.equal(received({ kinds: ["released"], stage: "answer" }), []);
    assert.equal(received({ kinds: ["expired"] }), []);
  });

  test("a watcher gets one hint for repeated changes of its lock, and one for repeated flushes", () => {
    const table = new Subscriptions();
    const positions: number[] = [];
    const stop = table.subscribe(
      { kinds: ["lock-changed"], about: { db: 0, key: "a" }, skipsRepeats: true },
      (events) => {
        positions.push(...events.map(({ position }) => position));
      },
    );
    const events = ["b", "a", null, "a", null].map((key, position): GroupEvent => ({
      ...AT,
      position,
      kind: "lock-changed",
      db: 0,
      key,
    }));
    table.deliver("notify", events);
    table.deliver("notify", events);
    stop();
    table.deliver("notify", events);
    assert.equal(positions, [1, 2, 1, 2]);

    table.subscribe({ kinds: ["lock-changed"], about: { db: 0, key: "a" } }, (all) =>
      positions.push(all.length),
    );
    table.deliver("notify", events);
    assert.is(positions.at(-1), 4, "other subscriptions get every event");
  });

  test("a subscription to a key, session or ticket gets its own events, and those without such a subject", () => {
    const kinds = ["acquired", "released", "lock-changed", "wait-ended", "document"] as const;
    assert.equal(received({ kinds, about: { db: 0, key: "a" } }), [[1, 6]]);
    assert.equal(received({ kinds, about: { db: 1, key: "a" } }), [[3, 4, 6]]);
    assert.equal(received({ kinds, about: { session: "s" } }), [[1, 6]]);
    assert.equal(received({ kinds, about: { ticket: ticketId(1, 9) } }), [[5, 6]]);
    assert.equal(received({ kinds, about: { ticket: ticketId(0, 9) } }), [[6]]);
  });

  test("a listener with several subscriptions receives each event once, in log order", () => {
    const kinds = ["acquired", "released"] as const;
    const [a, b] = [
      { db: 0, key: "a" },
      { db: 0, key: "b" },
    ];
    assert.equal(received({ kinds, about: b }, { kinds, about: a }, { kinds }), [[1, 2, 3]]);
  });

  test("a gap in the events is delivered stage by stage, even to subscriptions that filter by subject", () => {
    const table = new Subscriptions();
    const calls: string[] = [];
    for (const stage of ["resume", "answer", "notify", "publish", "invalidate"] as const) {
      table.subscribe({ kinds: ["gap"], about: { session: "s" }, stage }, ([{ group, index }]) => {
        calls.push(`${stage} ${group} ${index}`);
      });
    }
    table.deliverGap(2, 40);
    assert.equal(calls, [
      "invalidate 2 40",
      "publish 2 40",
      "notify 2 40",
      "answer 2 40",
      "resume 2 40",
    ]);
  });

  test("an event kind is reported as wanted until its last subscription ends", () => {
    const table = new Subscriptions();
    const { demand } = table;
    const first = table.subscribe({ kinds: ["lost", "gap"] }, () => undefined);
    const second = table.subscribe({ kinds: ["lost"], about: { session: "s" } }, () => undefined);
    first();
    first();
    assert.equal(demand, demandFor(["lost"]));
    second();
    assert.equal(demand, demandFor([]));
  });

  test("during a delivery, an ended subscription gets nothing and a new one waits for the next entry", () => {
    const table = new Subscriptions();
    const calls: string[] = [];
    const listen = (name: string, more = (): void => undefined): (() => void) =>
      table.subscribe({ kinds: ["released"] }, () => {
        calls.push(name);
        more();
      });
    const stops = [
      listen("first", () => {
        for (const stop of stops) stop();
        listen("new");
      }),
      listen("second"),
    ];
    listen("third");
    table.deliver("notify", ENTRY);
    table.deliver("notify", ENTRY);
    assert.equal(calls, ["first", "third", "third", "new"]);
  });
});
