/** One command of a simulated stream, and what became of its copies. */
import type { CommandName } from "../../../src/base/identity/command-name.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import { isUnknown } from "../../../src/group/reply-outcome.ts";
import type { Operation } from "../../../src/machine/operation.ts";

export class Command {
  readonly operation: Operation;
  /** Null until the command has been sent. */
  name: CommandName | null = null;
  isResent = false;
  /** True if all groups had the feature level that orders undeclared keys when the command was first sent. */
  ordersUndeclaredKeys = false;
  /** True if all groups ordered releases when the command was first sent. */
  ordersReleases = false;
  /** For a release: the write of the next holder, which follows as soon as any copy has ended the hold. */
  nextHolder: Operation | null = null;
  /** The reply that the application has received. */
  reply: Reply | undefined;
  /** The results that any copy has produced, including those on links that the agent has left. */
  readonly results: Reply[] = [];

  constructor(operation: Operation) {
    this.operation = operation;
  }

  get offset(): number {
    return this.name?.offset ?? Infinity;
  }

  get outcome(): "done" | "rejected" | "unknown" {
    if (this.reply === undefined || isUnknown(this.reply)) return "unknown";
    return isError(this.reply) ? "rejected" : "done";
  }

  describe(): string {
    const show = (value: unknown): string =>
      JSON.stringify(value, (_, part: unknown) => (typeof part === "bigint" ? `${part}` : part));
    const { operation, name, reply = "none", results } = this;
    return `${show(operation)} named ${show(name)}, reply ${show(reply)}, results ${show(results)}`;
  }
}
