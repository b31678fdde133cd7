/**
 * Runs the history queries of a node's clients, and limits how many wait for the database. Idle connections close by
 * themselves and do not keep the process alive.
 */
import type {
  CurrentHold,
  HistoryQueryPort,
  HistoryQuestion,
  HistoryResult,
} from "../base/history-query.ts";
import type { HistoryTarget } from "../config/history-targets.ts";
import { toBytes } from "../config/values.ts";
import { shortened } from "../machine/history/event-bytes.ts";
import type { HistorySettings } from "../machine/history/settings.ts";
import { answerQuestion, type ExportProgress } from "./answers.ts";
import { ownerDigests } from "./owner-digest.ts";
import { HistoryReader } from "./postgres/reader.ts";
import { causeOf, withoutSecrets } from "./sinks.ts";
import { storedText } from "./stored-text.ts";

/** The queries in progress on one node. A tenant has a lower limit, so that it cannot lock administrators out. */
const QUERIES_MAX = { all: 32, ofTenant: 4 } as const;

export interface QueryOptions {
  /** The PostgreSQL database to read, or null if there is none. */
  readonly target: HistoryTarget | null;
  /** True if history is stored in any sink. */
  readonly isOn: boolean;
  readonly clusterId: () => string;
  readonly isSplitOff?: () => boolean;
  /** `cluster` is empty if history has never been on. */
  readonly settings: () => Pick<HistorySettings, "cluster" | "keys">;
  /** Returns the secrets with which owners may have been digested. */
  readonly secrets: () => readonly string[];
  /** Returns the ID of the tenant that has this name now. */
  readonly tenantId: (name: string) => string;
  /** Reads the holds of the question's key from the cluster. Returns null if that fails. */
  readonly currentHolds?: (question: HistoryQuestion) => Promise<readonly CurrentHold[] | null>;
  readonly progress: () => Promise<ExportProgress>;
}

export class HistoryQueries implements HistoryQueryPort {
  readonly #options: QueryOptions;
  readonly #reader: HistoryReader | null;
  readonly #running = new Set<HistoryQuestion>();

  constructor(options: QueryOptions) {
    this.#options = options;
    this.#reader = options.target === null ? null : new HistoryReader(options.target.location);
  }

  query(question: HistoryQuestion, done: (result: HistoryResult) => void): void {
    void this.#run(question).then(done);
  }

  digestsOf(owner: string): readonly string[] {
    return ownerDigests(shortened(owner), this.#options.secrets());
  }

  async #run(question: HistoryQuestion): Promise<HistoryResult> {
    const { target, isOn } = this.#options;
    if (target === null || this.#reader === null) return { kind: isOn ? "no-postgres" : "off" };
    if (!this.#hasRoomFor(question.askedBy)) return { kind: "busy" };
    this.#running.add(question);
    try {
      const { askedBy } = question;
      const tenantId = askedBy === "" ? undefined : this.#options.tenantId(askedBy);
      const settings = this.#options.settings();
      const own = storedText(settings.cluster);
      // Until this cluster has a history ID, any history under its cluster ID is that of another cluster.
      const isOwn = question.cluster === undefined && (isOn || own !== "");
      const ids = isOwn
        ? [own]
        : await this.#reader.historyIds(question.cluster ?? this.#options.clusterId());
      const [cluster = ""] = ids;
      if (ids.length > 1) return { kind: "ambiguous-cluster", ids: ids.map(toBytes) };
      const isSplitOff = cluster === own && this.#options.isSplitOff?.() === true;
      const isForeign = cluster === own && question.isForeign === true;
      const isLive = cluster === own && !isForeign && question.wants !== "events";
      const currentHolds = isLive ? await this.#options.currentHolds?.(question) : [];
      const keys = cluster === own ? settings.keys : [];
      const scope = { cluster, isOther: cluster !== own, tenantId, isSplitOff, keys, currentHolds };
      const progress =
        cluster === own
          ? await this.#options.progress()
          : { nowMs: Date.now(), isRecording: false, groups: new Map() };
      const owner = question.owner === undefined ? undefined : shortened(question.owner);
      const answer = await answerQuestion(
        this.#reader,
        { ...scope, secrets: this.#options.secrets() },
        { ...question, owner, isForeign },
        progress,
      );
      if (answer === null) return { kind: "unknown-cluster" };
      return { kind: "answer", json: toBytes(JSON.stringify(answer)) };
    } catch (thrown) {
      const cause = withoutSecrets(causeOf(thrown), target);
      return { kind: "failed", cause: toBytes(cause.replace(/\p{Cc}+/gu, " ")) };
    } finally {
      this.#running.delete(question);
    }
  }

  #hasRoomFor(tenant: string): boolean {
    if (this.#running.size >= QUERIES_MAX.all) return false;
    const ofTenant = [...this.#running].filter(({ askedBy }) => askedBy === tenant);
    return tenant === "" || ofTenant.length < QUERIES_MAX.ofTenant;
  }
}
