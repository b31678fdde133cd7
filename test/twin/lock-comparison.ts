/**
 * Compares the machine's replies with those of its reference model, the twin. The two number tokens and
 * tickets independently. Each pairing of numbers is learned on first use, and must never change.
 */
import type { Reply } from "../../src/base/reply.ts";
import { isError } from "../../src/base/reply.ts";
import type { LockOutcome } from "../support/events.ts";
import type { Operation } from "../../src/machine/operation.ts";
import type { Step } from "../machine/machine-fixture.ts";
import { bodyOf, programOf, shaOf } from "../machine/machine-fixture.ts";
import type { Expected, TwinOutcome } from "./lock-state.twin.ts";

type Side = "machine" | "twin";

/** A mismatch between the machine and the twin, with its location and both values. */
export class Difference extends Error {
  constructor(where: string, actual: unknown, expected: unknown) {
    super(`${where}: the machine says ${show(actual)}, the twin ${show(expected)}`);
  }
}

export class Comparison {
  readonly #tokens = new Names("token");
  readonly #tickets = new Names("ticket");
  /** How many single values were compared. */
  compared = 0;
  /** Set once entries name their clients. The twin sees only operations, so it cannot know those addresses. */
  skipsAddresses = false;

  /** Translates an operation's tokens and tickets into the numbering of `side`. */
  translate(operation: Operation, side: Side = "machine"): Operation {
    if ("token" in operation) {
      const { token } = operation;
      return { ...operation, token: token === "" ? "" : this.#tokens.of(token, side) };
    }
    if ("tokens" in operation) {
      const tokens = operation.tokens.map((token) => this.#tokens.of(token, side));
      return { ...operation, tokens };
    }
    if ("ticket" in operation) {
      return { ...operation, ticket: Number(this.#tickets.of(operation.ticket, side)) };
    }
    if ("waiter" in operation) {
      return { ...operation, waiter: Number(this.#tickets.of(operation.waiter, side)) };
    }
    if (operation.kind !== "eval") return operation;
    const { steps, end } = programOf(operation.body ?? "");
    const translated = steps.map((step): Step => {
      return step.kind === "select" || step.kind === "time" ? step : this.translate(step, side);
    });
    const body = bodyOf({ steps: translated, end });
    return { ...operation, body, sha: shaOf(body) };
  }

  /** Learns that two numbers mean the same token. */
  token(actual: string, expected: number, where: string): void {
    this.#tokens.learn(actual, expected, where);
  }

  ticket(actual: string, expected: number, where: string): void {
    this.#tickets.learn(actual, expected, where);
  }

  knowsTicket(expected: number): boolean {
    return this.#tickets.knows(expected);
  }

  /** Compares an entry's replies and wait outcomes. */
  answers(
    operations: readonly Operation[],
    machine: { readonly replies: readonly Reply[]; readonly outcomes: readonly LockOutcome[] },
    twin: { readonly replies: readonly Expected[]; readonly outcomes: readonly TwinOutcome[] },
  ): void {
    const answers = new Map(machine.outcomes.map((one) => [nameOf(one), one.reply]));
    const wanted = new Map(twin.outcomes.map((one) => [nameOf(one), one.reply]));
    for (const [index, operation] of operations.entries()) {
      const isAsk = operation.kind === "lock-acquire" || operation.kind === "lock-acquire-all";
      const name = isAsk ? nameOf({ ...operation, ticket: 0 }) : "";
      // A request granted within its own entry may get the grant as its reply or as a wait outcome.
      const actual = answers.get(name) ?? machine.replies[index] ?? null;
      const expected = wanted.get(name) ?? twin.replies[index] ?? null;
      answers.delete(name);
      wanted.delete(name);
      this.reply(actual, expected, `reply ${index} to ${describe(operation)}`);
    }
    for (const [name, expected] of wanted) {
      const actual = answers.get(name);
      if (actual === undefined) throw new Difference(`answer to ${name}`, "nothing", expected);
      this.reply(actual, expected, `answer to ${name}`);
    }
    for (const [name, actual] of answers) {
      if (!wanted.has(name)) throw new Difference(`answer to ${name}`, actual, "nothing");
    }
  }

  reply(actual: Reply, expected: Expected, where: string): void {
    this.compared += 1;
    if (expected === null || typeof expected !== "object") {
      if (actual !== expected) throw new Difference(where, actual, expected);
      return;
    }
    if ("length" in expected) {
      if (actual === null || typeof actual !== "object" || !("length" in actual)) {
        throw new Difference(where, actual, expected);
      }
      if (actual.length !== expected.length) throw new Difference(where, actual, expected);
      expected.forEach((part, index) => {
        this.reply(actual[index] ?? null, part, `${where}[${index}]`);
      });
      return;
    }
    switch (expected.kind) {
      case "anything":
        return;
      case "token":
        this.token(String(actual), expected.token, where);
        return;
      case "ticket":
        this.ticket(String(actual), expected.waiter, where);
        return;
      case "refusal":
        if (actual === null || !isError(actual) || !actual.text.startsWith(`${expected.code} `)) {
          throw new Difference(where, actual, expected);
        }
        return;
      case "map": {
        const isMap = actual !== null && typeof actual === "object" && "kind" in actual;
        if (!isMap || actual.kind !== "map") throw new Difference(where, actual, expected);
        for (const [name, part] of Object.entries(expected.fields)) {
          const field = actual.entries.find(([one]) => one === name);
          if (field === undefined) throw new Difference(`${where}.${name}`, actual, expected);
          if (this.skipsAddresses && (name === "address" || name === "by")) continue;
          this.reply(field[1], part, `${where}.${name}`);
        }
        return;
      }
      case "status":
      case "error":
        if (show(actual) !== show(expected)) throw new Difference(where, actual, expected);
    }
  }
}

/** A two-way mapping between the machine's numbers and the twin's. */
class Names {
  readonly #kind: string;
  readonly #actual = new Map<number, string>();
  readonly #expected = new Map<string, number>();

  constructor(kind: string) {
    this.#kind = kind;
  }

  knows(expected: number): boolean {
    return this.#actual.has(expected);
  }

  /** Translates a number into the numbering of `side`. An unknown number maps to one that matches nothing. */
  of(number: string | number, side: Side): string {
    const known =
      side === "machine" ? this.#actual.get(Number(number)) : this.#expected.get(String(number));
    return String(known ?? 999_999_999);
  }

  learn(actual: string, expected: number, where: string): void {
    const known = this.#actual.get(expected);
    const means = this.#expected.get(actual);
    if (known === undefined && means === undefined) {
      this.#actual.set(expected, actual);
      this.#expected.set(actual, expected);
    } else if (known !== actual || means !== expected) {
      const at = `${where} (${this.#kind} ${expected})`;
      throw new Difference(at, actual, known ?? `${this.#kind} ${means}`);
    }
  }
}

/** Identifies the recipient of an outcome, by request or ticket. */
export function nameOf(
  one: Pick<LockOutcome, "session" | "node" | "boot" | "request" | "ticket">,
): string {
  const { session, node, boot, request, ticket } = one;
  const what = ticket === 0 ? "request" : "the ticket of request";
  return `${what} ${request} of session ${session} at node ${node}.${boot}`;
}

function describe(operation: Operation): string {
  const owner = "owner" in operation ? operation.owner : null;
  const keys = "key" in operation ? [operation.key] : "keys" in operation ? operation.keys : [];
  return [operation.kind, ...(owner === null ? [] : [owner]), ...keys].join(" ");
}

export function show(value: unknown): string {
  return JSON.stringify(value, (_, part: unknown) =>
    typeof part === "bigint" ? `${part}n` : part,
  );
}
