/** Passes each request of a MONITOR log to the replay and to the table of connections. */
import { SEEN } from "../../machine/script/libraries/judgement.ts";
import type { Call } from "./call.ts";
import { callOf } from "./call.ts";
import { Checks } from "./checks.ts";
import type { Label } from "./connections.ts";
import { Connections } from "./connections.ts";
import { dataIntent, isCompanion, isScript, ScriptIntents } from "./intent.ts";
import type { Request } from "./monitor-log.ts";
import { MonitorLog } from "./monitor-log.ts";
import { Replay } from "./replay.ts";

/** Redis and its usual modules have fewer commands that Paxlock lacks. */
const MISSING_NAMES_MAX = 500;

export class Assessment {
  readonly log = new MonitorLog((request) => this.#add(request));
  readonly replay = new Replay();
  readonly connections = new Connections(this.replay);
  /** The number of calls of each command that Paxlock lacks. */
  readonly missing = new Map<string, number>();
  scripts = 0;
  scriptsWithCalls = 0;
  readonly #scriptIntents = new ScriptIntents();
  readonly #checks = new Checks(this.replay);

  #add({ wallMs, db, address, args, calls: lines }: Request): void {
    const { replay } = this;
    replay.advanceTo(wallMs);
    const call = callOf(args);
    const calls = lines.map(callOf);
    for (const each of [call, ...calls]) if (each.isMissing) this.#noteMissing(address, db, each);
    this.#noteLabel(address, call);
    this.#noteChannels(address, call);
    if (call.name === "flushdb" || call.name === "flushall")
      replay.flush(call.name === "flushdb" ? db : null);
    const isTracked = (key: string): boolean => replay.has(db, key);
    if (isScript(call)) this.scripts += 1;
    if (calls.length > 0) this.scriptsWithCalls += 1;
    const intent = isScript(call)
      ? this.#checks.completeScript(
          address,
          db,
          this.#scriptIntents.intentOf(call, calls, isTracked),
        )
      : this.#checks.intentOf(address, db, call);
    if (intent.findings.some(({ seen }) => (seen & (SEEN.conditional | SEEN.tested)) !== 0))
      replay.open(db);
    if (intent.replay !== null) replay.run(db, address, intent.replay);
    if (!call.isMissing || isScript(call)) this.connections.note(address, db, call.name, intent);
  }

  #noteMissing(address: string, db: number, { name: sent, use }: Call): void {
    const name = this.missing.has(sent) || this.missing.size < MISSING_NAMES_MAX ? sent : "?";
    this.missing.set(name, (this.missing.get(name) ?? 0) + 1);
    this.connections.note(address, db, name, dataIntent(use));
  }

  #noteChannels(address: string, { name, args }: Call): void {
    if (!name.endsWith("subscribe")) return;
    const count = args.slice(1).filter((channel) => isCompanion(channel)).length;
    this.connections.noteLockChannels(address, name.endsWith("unsubscribe") ? -count : count);
  }

  #noteLabel(address: string, { name, args }: Call): void {
    const isWord = (index: number, word: string): boolean => args[index]?.toLowerCase() === word;
    const set = (field: keyof Label, index: number): void =>
      this.connections.setLabel(address, field, args[index] ?? "");
    if (name === "client|setname") set("name", 2);
    else if (name === "client|setinfo" && isWord(2, "lib-name")) set("driver", 3);
    else if (name === "hello") {
      const option = isWord(2, "auth") ? 5 : 2;
      if (isWord(option, "setname")) set("name", option + 1);
    }
  }
}
