/**
 * `paxlock import`: moves live locks from Redis to Paxlock.
 *
 * It checks the keys while Redis still grants locks, so that most problems cause no outage. It then blocks writes in
 * Redis, copies the keys, and verifies that the block still holds. After a failure the block stays, because some
 * clients may have moved to Paxlock already.
 */
import { complain, warn } from "../output/complain.ts";
import { confirm } from "../output/confirm.ts";
import { Screen } from "../output/screen.ts";
import { stopSignal } from "../unless-stopped.ts";
import { Destination } from "./destination.ts";
import { importOptions, type ImportOptions } from "./options.ts";
import { runPass, type Tally } from "./pass.ts";
import { Questions, unanswered } from "./questions.ts";
import { Redis } from "./redis.ts";
import { keyCount, keyText, selectionText, tallyText, undoText } from "./report.ts";
import type { KeyName } from "./selection.ts";
import { ImportStopped, throwIfInterrupted } from "./stopped.ts";
import { WriteBlock } from "./write-block.ts";

const PROGRESS_MS = 1_000;

const BLOCK_STATES = {
  blocked: "Redis still rejects writes",
  writable: "the Redis master accepts writes",
  unknown: "cannot check whether Redis rejects writes",
} as const;

export async function importLocks(argv: readonly string[]): Promise<void> {
  const options = importOptions(argv);
  for (const warning of options.warnings) warn(warning);
  const signal = stopSignal();
  const opened: { close(): void }[] = [];
  let block: WriteBlock | null = null;
  let run: Import | null = null;
  try {
    const redis = await Redis.open(options.source);
    opened.push(redis);
    redis.keepAlive();
    await redis.requireMaster();
    const destination = await Destination.open(options.target, signal);
    opened.push(destination);
    await destination.requireWritable();
    if (!options.has("already-blocked")) {
      block = await WriteBlock.prepare(redis);
      opened.push(block);
    }
    run = new Import({ options, signal, redis, destination, block });
    await run.start();
  } catch (thrown) {
    if (!(thrown instanceof ImportStopped)) throw thrown;
    complain(thrown.message, thrown.exitCode);
    if (block?.needsUndo === true) {
      run?.printUndo();
      warn(
        `${BLOCK_STATES[await block.test()]}. Repeat the import before you switch clients, or undo it`,
      );
    } else if (run?.hasCopied === true) warn("repeat the import before you switch clients");
  } finally {
    for (const connection of opened) connection.close();
  }
}

interface Parts {
  readonly options: ImportOptions;
  readonly signal: AbortSignal;
  readonly redis: Redis;
  readonly destination: Destination;
  /** Null if the operator has blocked writes. */
  readonly block: WriteBlock | null;
}

class Import {
  readonly #parts: Parts;
  /** True once the copy has begun. */
  hasCopied = false;
  #hasPrintedUndo = false;
  readonly #questions: Questions;

  constructor(parts: Parts) {
    this.#parts = parts;
    const { patterns, unsure, has } = parts.options;
    this.#questions = new Questions(patterns, unsure, process.stdin.isTTY && !has("yes"));
  }

  async start(): Promise<void> {
    const { options, block } = this.#parts;
    const isDryRun = options.has("dry-run");
    const objections = options.has("skip-replicas")
      ? []
      : (block?.replicaProblems ?? []).map(
          (problem) =>
            `${problem}\nAfter a failover, it would grant locks. Block or stop it yourself, and add --skip-replicas.`,
        );
    objections.push(...this.#restartObjections(block?.restartProblems ?? []));
    objections.push(...(await this.#questions.askAboutUnsure()));
    // While Redis is blocked, a check would only prolong the outage.
    if (isDryRun || this.#isWritable) objections.push(...(await this.#check()));
    if (objections.length > 0) {
      throw new ImportStopped(`nothing was changed, because:\n${objections.join("\n")}`);
    }
    for (const warning of block?.restartProblems ?? []) warn(warning);
    if (isDryRun) {
      if (block !== null) print(`Would block writes on ${block.names.join(", ")}.\n`);
      print("This was a dry run. Nothing was changed.\n");
      return;
    }
    if (block !== null) await this.#block(block);
    await this.#copy();
  }

  printUndo(): void {
    const { block, options } = this.#parts;
    if (block !== null && !this.#hasPrintedUndo)
      print(undoText(block.undoCommands(options.sourceLogin)));
    this.#hasPrintedUndo = true;
  }

  /** True if Redis accepted writes when the import began. */
  get #isWritable(): boolean {
    return this.#parts.block?.wasInForce === false;
  }

  /**
   * True if blocking writes would affect unselected keys, and `--block-other-data` was not given. A repeated import
   * checks this too, because unselected locks may have stopped the first one.
   */
  #hasUnconfirmedData({ other }: Tally): boolean {
    const { block, options } = this.#parts;
    return other > 0 && block !== null && !options.has("block-other-data");
  }

  #restartObjections(problems: readonly string[]): string[] {
    if (this.#parts.options.has("allow-unsaved-block")) return [];
    return problems.map((problem) => `${problem}. Then add --allow-unsaved-block.`);
  }

  #patternObjections({ selection }: Tally): string[] {
    if (this.#parts.options.has("allow-unmatched")) return [];
    const given = selection.unmatched.filter((each) =>
      this.#parts.options.patterns.match?.includes(each),
    );
    return given.map(
      (pattern) =>
        `--match ${keyText(pattern)} selects no key. Correct it, or add --allow-unmatched if no such lock is held.`,
    );
  }

  /** Prints what a copy would do, and returns the reasons not to start it. */
  async #check(): Promise<string[]> {
    const { options } = this.#parts;
    const tally = await this.#passUntilAnswered("check");
    print(selectionText(tally) + tallyText(tally, "check"));
    const objections = [...this.#patternObjections(tally), ...unanswered(tally.unselected.doubts)];
    if (tally.failures.length > 0 && !options.has("allow-partial")) {
      objections.push(
        `${keyCount(tally.failures.length)} cannot be copied. Select only your locks with --match, or add --allow-partial.`,
      );
    }
    if (this.#hasUnconfirmedData(tally)) {
      objections.push(
        `Redis has ${keyCount(tally.other)} that you did not select, and the block makes all keys read-only. ` +
          "Add --block-other-data, or block only the locks with ACL rules and add --already-blocked.",
      );
    }
    return objections;
  }

  async #block(block: WriteBlock): Promise<void> {
    const { options, signal } = this.#parts;
    const names = block.names.join(", ");
    const asks = process.stdin.isTTY && !options.has("yes") && this.#isWritable;
    if (asks && !(await confirm(`Make ${names} reject all writes, and copy the keys?`))) {
      throw new ImportStopped("nothing was changed");
    }
    throwIfInterrupted(signal);
    const mustSave = !options.has("allow-unsaved-block");
    const unwritable = mustSave ? this.#restartObjections(await block.persist()) : [];
    if (unwritable.length > 0)
      throw new ImportStopped(`writes were not blocked, because:\n${unwritable.join("\n")}`);
    await block.apply();
    print(`Blocked writes on ${names}.\n`);
    this.printUndo();
    const unsaved = await block.persist();
    if (mustSave && unsaved.length > 0)
      throw new ImportStopped(this.#restartObjections(unsaved).join("\n"));
    for (const warning of unsaved) warn(warning);
  }

  async #copy(): Promise<void> {
    const { options, block } = this.#parts;
    this.hasCopied = true;
    const wasChecked = this.#isWritable;
    // A lock that was free during the check may be held now.
    const tally = await this.#passUntilAnswered("copy");
    const hasOtherData = this.#hasUnconfirmedData(tally);
    if (!wasChecked || hasOtherData) print(selectionText(tally));
    print(tallyText(tally, "copy"));
    if (block === null) await this.#requireUnchanged(tally);
    else await block.verify();
    const objections = wasChecked ? [] : this.#patternObjections(tally);
    objections.push(...unanswered(tally.unselected.doubts));
    if (hasOtherData) {
      const keys = `${keyCount(tally.other)} that you did not select`;
      const finding = wasChecked ? `${keys} appeared after the check` : `Redis has ${keys}`;
      objections.push(
        `${finding}. Make sure that you select all locks, and add --block-other-data if other keys remain.`,
      );
    }
    if (objections.length > 0) throw new ImportStopped(objections.join("\n"));
    const missing = tally.failures.length;
    if (missing === 0) print("The import is complete. Switch your clients to Paxlock now.\n");
    else if (options.has("allow-partial")) {
      print(
        `The import is complete except for ${keyCount(missing)}, which Paxlock does not protect.\n`,
      );
    } else throw new ImportStopped(`${keyCount(missing)} could not be copied`);
  }

  /** Ends the import if Redis keys changed during the copy. A write block set by the operator cannot be tested directly. */
  async #requireUnchanged(copy: Tally): Promise<void> {
    await this.#parts.redis.requireMaster();
    const failed = new Set(copy.failures.map(({ db, key }) => `${db} ${key}`));
    const check = await this.#pass("check");
    // A key that failed to be copied is expected to appear again.
    const isNew = ({ db, key }: KeyName): boolean => !failed.has(`${db} ${key}`);
    const changed = [...check.copied, ...check.failures].filter(isNew).length;
    if (changed === 0) return;
    throw new ImportStopped(
      `${keyCount(changed)} changed in Redis during the copy, so some clients can still write to it`,
    );
  }

  /** Repeats the pass while the user answers questions about unselected keys. */
  async #passUntilAnswered(mode: "check" | "copy"): Promise<Tally> {
    let tally: Tally;
    do tally = await this.#pass(mode, { samples: true });
    while (await this.#questions.ask(tally.unselected.doubts));
    return tally;
  }

  async #pass(mode: "check" | "copy", { samples = false } = {}): Promise<Tally> {
    const screen = new Screen(process.stdout);
    let shownMs = performance.now();
    const progress = (done: number, total: number): void => {
      if (performance.now() - shownMs < PROGRESS_MS) return;
      shownMs = performance.now();
      screen.show(`${mode === "copy" ? "Copying" : "Checking"}: ${done} of about ${total} keys\n`);
    };
    try {
      return await runPass({
        ...this.#parts,
        patterns: this.#questions.patterns,
        mode,
        samples,
        progress,
      });
    } finally {
      if (screen.inPlace) screen.show("");
    }
  }
}

function print(text: string): void {
  process.stdout.write(text);
}
