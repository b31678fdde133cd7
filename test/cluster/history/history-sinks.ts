/** History sinks in memory, for clusters in virtual time. */
import type { HistoryEvent, HistoryPort } from "../../../src/base/history-sink.ts";
import type { NodeId } from "../../../src/base/ids.ts";
import type { Scheduler } from "../../../src/base/ports.ts";
import type { ClusterOptions } from "../../replica/cluster-world.ts";

/** The sinks of a test. The one named `hung` never answers. */
export class Sinks {
  readonly stored: (HistoryEvent & Readonly<Record<"sink" | "cluster" | "secret", string>>)[] = [];
  /** The retention periods that the nodes have applied. */
  readonly retentions = new Set<number | null>();
  readonly #cursors = new Map<string, number>();
  /** If false, the sink `hung` answers the nodes that start from now on. */
  isHung = true;
  namesOf: (node: NodeId) => readonly string[];

  constructor(namesOf: (node: NodeId) => readonly string[]) {
    this.namesOf = namesOf;
  }

  readonly history: NonNullable<ClusterOptions["history"]> = (node, scheduler) => ({
    sinks: new Map(this.namesOf(node).map((name) => [name, this.#port(name, scheduler)])),
    ...{ keys: "", renewals: false, keepMs: 0, bytesMax: 1_000_000 },
  });

  grants(name: string): string[] {
    return this.stored.flatMap(({ sink, kind, key }) =>
      sink === name && kind === "granted" ? [key] : [],
    );
  }

  #port(sink: string, scheduler: Scheduler): HistoryPort {
    const isSilent = sink === "hung" && this.isHung;
    const reply = <Result>(done: (result: Result) => void, result: Result): void => {
      if (!isSilent) scheduler.after(1, () => done(result));
    };
    return {
      cursor: ({ stream, start }, done) => reply(done, this.#cursors.get(sink + stream) ?? start),
      store: ({ stream, cluster, after, events }, secret, done) => {
        if ((this.#cursors.get(sink + stream) ?? after) === after) {
          this.stored.push(...events.map((event) => ({ ...event, sink, cluster, secret })));
          this.#cursors.set(sink + stream, events.at(-1)?.sequence ?? after);
        }
        reply(done, this.#cursors.get(sink + stream) ?? after);
      },
      expire: (_cluster, keepMs, done) => {
        this.retentions.add(keepMs);
        reply(done, null);
      },
    };
  }
}
