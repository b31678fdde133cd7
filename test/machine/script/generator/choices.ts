/** The random decisions behind one generated program. They have names, so a mutation can change one and keep the rest. */
import { present } from "../../../../src/base/assert.ts";
import { Prng } from "../../../../src/base/prng.ts";

export class Choices {
  readonly #random: Prng;
  readonly #inherited: ReadonlyMap<string, number>;
  readonly #made = new Map<string, number>();

  constructor(seed: number | string, inherited: ReadonlyMap<string, number> = new Map()) {
    this.#random = new Prng(seed);
    this.#inherited = inherited;
  }

  below(name: string, limit: number): number {
    const drawn = this.#made.get(name) ?? this.#inherited.get(name) ?? this.#random.below(2 ** 30);
    this.#made.set(name, drawn);
    return drawn % limit;
  }

  oneIn(name: string, cases: number): boolean {
    return this.below(name, cases) === 0;
  }

  pick<T>(name: string, items: readonly T[]): T {
    return present(items[this.below(name, items.length)], "there is something to choose");
  }

  /** Returns the same choices, except for a few that are drawn again. */
  mutate(seed: number | string): Choices {
    const random = new Prng(`mutation ${seed}`);
    return new Choices(seed, new Map(random.shuffle([...this.#made]).slice(random.between(1, 3))));
  }
}
