/** Every sink must keep [H1] with the production outbox and export loop, whichever step of its work fails. */
// runner: release
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import type { SinkProgress } from "../../src/base/history-sink.ts";
import { SinkLink } from "../../src/cluster/history/sink-link.ts";
import { StreamExport } from "../../src/cluster/history/stream-export.ts";
import type { Group } from "../../src/group/group.ts";
import { portOf } from "../../src/history/sinks.ts";
import type { NodeContext } from "../../src/router/node-context.ts";
import { lock, Rig } from "../machine/machine-fixture.ts";
import { suite } from "../support/suite.ts";
import { findSilentLoss } from "./accounting.ts";
import type { Subject } from "./sink-subjects.ts";
import { embedded, Fault, file, mongodb, pipe, postgres, stdout } from "./sink-subjects.ts";

/** More grants than the outbox holds. */
const OVERFLOW = 60;

/** One group with a stream of its own. Its clock stands still while the sink works. */
class Source {
  static #count = 0;
  readonly #rig = new Rig();
  readonly #outbox = this.#rig.machine.inspect.outbox;
  readonly #subject: Subject;
  readonly #notices: number[] = [];
  readonly #exports: StreamExport[] = [];
  #nowMs = 0;
  #calls = 0;

  constructor(subject: Subject) {
    this.#subject = subject;
    const id = `id${(Source.#count += 1)}`;
    const options = { sinks: ["sink"], keys: [], renewals: false, keepMs: 0, bytesMax: 1_000 };
    this.#rig.apply({ kind: "history-configure", version: 1, id, cluster: `c@${id}`, ...options });
    this.addExporter();
  }

  get progress(): SinkProgress {
    return present(this.#outbox.sinks[0], "history is on");
  }

  addExporter(): void {
    const { sink } = this.#subject;
    const counted = async (call: Promise<number>): Promise<number> => {
      this.#calls += 1;
      return call.finally(() => (this.#calls -= 1));
    };
    const port = portOf(
      {
        ...sink,
        cursor: async (progress) => counted(sink.cursor(progress)),
        store: async (batch) => counted(sink.store(batch)),
      },
      { kind: "stdout", name: "sink", location: "" },
      "text",
    );
    const context = {
      clock: { monotonicMs: () => this.#nowMs },
      onEvent: () => undefined,
    } as unknown as NodeContext;
    const write: Group["write"] = (operation, reply) => reply.resolve(this.#rig.apply(operation));
    const group = {
      id: 0,
      summary: { level: this.#rig.level },
      hosted: { outbox: this.#outbox, leads: true },
      write,
    } as Group;
    this.#exports.push(
      new StreamExport(context, group, new SinkLink(context, "sink", port), this.#outbox.stream),
    );
  }

  grant(count: number): void {
    for (let left = count; left > 0; left -= 1)
      this.#rig.apply(lock(`key${this.#outbox.sequence}`, "owner", 60_000));
  }

  reportLoss(): void {
    this.#rig.apply({ kind: "history-late-start", fromMs: 1 });
    this.#notices.push(this.#outbox.sequence);
  }

  async fallBack(cursor: number): Promise<void> {
    await this.#subject.fallBack?.(this.#outbox.stream, cursor);
  }

  /** Lets all pauses end, and exports until the outbox is drained or the sink fails. */
  async attempt(): Promise<void> {
    this.#nowMs += 100_000;
    for (const running of this.#exports) running.run();
    while (this.#calls > 0) await sleep(1);
  }

  async check(title: string): Promise<void> {
    for (let attempts = 0; this.progress.confirmed < this.#outbox.sequence; attempts += 1) {
      assert.ok(attempts < 20, `${title}: the export does not recover`);
      await this.attempt();
    }
    const { stream, sequence } = this.#outbox;
    const mayRepeat = this.#subject.fallBack === undefined && title !== NO_FAULT;
    const expected = { ...this.progress, sequence, notices: this.#notices, mayRepeat };
    const problem = findSilentLoss(await this.#subject.read(stream), expected);
    assert.is(problem, null, `${title}: ${problem}`);
  }
}

const NO_FAULT = "two exporters";

async function conform(subject: Subject, fault: Fault): Promise<void> {
  const healthy = new Source(subject);
  healthy.addExporter();
  healthy.grant(5);
  await healthy.check(NO_FAULT);
  assert.is(healthy.progress.dropped, 0);

  // With an overflow after the failure, the repeated batch differs from the one that failed.
  for (const later of [1, OVERFLOW]) {
    for (let step = 0, hasStruck = true; hasStruck; step += 1) {
      const source = new Source(subject);
      source.grant(OVERFLOW);
      source.reportLoss();
      fault.remaining = step;
      await source.attempt();
      hasStruck = fault.remaining < 0;
      fault.remaining = Infinity;
      assert.ok(hasStruck || step >= 6, "the faults reach the sink");
      source.grant(later);
      await source.check(`a failure at step ${step}, then ${later} grants`);
    }
  }

  for (const later of subject.fallBack === undefined ? [] : [0, 1]) {
    const source = new Source(subject);
    source.grant(9);
    await source.check("before a failover");
    await source.fallBack(4);
    source.grant(later);
    await source.attempt();
    await source.attempt();
    await source.check(`a failover, then ${later} grants`);
    assert.is(source.progress.dropped, 6);
  }
}

for (const [name, withSubject, needs] of [
  ["file", file, []],
  ["pipe", pipe, []],
  ["stdout", stdout, []],
  ["PostgreSQL", postgres, ["initdb"]],
  ["embedded", embedded, []],
  ["MongoDB", mongodb, ["mongod"]],
] as const) {
  suite(
    `history/conformance ${name}`,
    (test) => {
      test("[H1] every event is stored or in a counted gap, whichever step fails", async () => {
        const fault = new Fault();
        await withSubject(fault, async (subject) =>
          conform(subject, fault).finally(async () => subject.sink.close()),
        );
      });
    },
    { needs, timeoutMs: 240_000 },
  );
}
