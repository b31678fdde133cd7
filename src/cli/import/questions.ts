/** Asks the user whether to copy keys that may be locks. No answer is assumed. */
import { answerTo } from "../output/confirm.ts";
import { doubtText } from "./report.ts";
import type { Patterns } from "./selection.ts";
import { ImportStopped } from "./stopped.ts";
import type { Doubt } from "./unselected.ts";

export class Questions {
  /** The patterns of the command line, and those of the answers. */
  patterns: Patterns;
  readonly #unsure: readonly Doubt[];
  readonly #canAsk: boolean;

  constructor(patterns: Patterns, unsure: readonly string[], canAsk: boolean) {
    this.patterns = patterns;
    const answered = [...(patterns.match ?? []), ...patterns.skip];
    this.#unsure = unsure
      .filter((pattern) => !answered.includes(pattern))
      .map((pattern) => ({ pattern, example: null, reason: "" }));
    this.#canAsk = canAsk;
  }

  /** Returns the objections that remain. These keys need not exist yet, because a lock may be taken until Redis is blocked. */
  async askAboutUnsure(): Promise<string[]> {
    return (await this.ask(this.#unsure)) ? [] : unanswered(this.#unsure);
  }

  /** Returns true if there were questions, and the user has answered them. */
  async ask(doubts: readonly Doubt[]): Promise<boolean> {
    if (!this.#canAsk) return false;
    for (const doubt of doubts) {
      const answer = await answerTo(`${doubtText(doubt)}.\nCopy them, or skip them? [copy/skip]`);
      const { match, skip } = this.patterns;
      if (/^c(opy)?$/i.test(answer))
        this.patterns = { match: match && [...match, doubt.pattern], skip };
      else if (/^s(kip)?$/i.test(answer)) this.patterns = { match, skip: [...skip, doubt.pattern] };
      else throw new ImportStopped("the answer was neither copy nor skip");
    }
    return doubts.length > 0;
  }
}

export function unanswered(doubts: readonly Doubt[]): string[] {
  return doubts.map((doubt) => `${doubtText(doubt)}. Add that pattern to --match or to --skip.`);
}
