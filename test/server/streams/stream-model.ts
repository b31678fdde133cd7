/**
 * One stream between the agent's real `Stream` and a real `StreamProgress` on each node, under every schedule. A command
 * is one letter and one byte, so its offset is its position. A node that the stream has left has run all the input that
 * it could, which is the worst that a frozen node can do later.
 */
import type { AgentFrame, OpenFrame, OutFrame, TieFrame } from "../../../src/agent/frames.ts";
import type { NodeLink } from "../../../src/agent/link.ts";
import type { Pipe } from "../../../src/agent/ports.ts";
import type { StreamOwner } from "../../../src/agent/stream.ts";
import { Stream } from "../../../src/agent/stream.ts";
import type { SwitchKind } from "../../../src/commands/traits.ts";
import type {
  CommandFacts,
  Run,
  StreamProgress,
} from "../../../src/server/streams/stream-progress.ts";

/**
 * A write, AUTH, SELECT, MULTI, EXEC, a blocking pop, a write without a receipt such as FLUSHDB, a lock request that does
 * not wait, and PUBLISH. A lock request that waits has the barrier of a pop.
 */
export const KINDS = {
  W: "plain",
  A: "setting",
  S: "setting",
  M: "setting",
  E: "setting",
  B: "blocking",
  F: "tied",
  L: "acquiring",
  P: "unrepeatable",
} as const satisfies Record<string, SwitchKind>;

type Letter = keyof typeof KINDS;

export interface Scene {
  readonly Progress: typeof StreamProgress;
  readonly pipeline: string;
  readonly switches: number;
}

/** One execution of a write. Its group finds the receipt of another copy only if both have the same `identity`. */
interface Copy {
  readonly node: number;
  /** Null if the copy has no name. */
  readonly identity: string | null;
  readonly isResent: boolean;
}

class Violation extends Error {}

const ignore = (): void => undefined;

const REPLY = Uint8Array.of(1);

class ModelNode {
  /** The frames that the agent has not received yet. */
  readonly frames: (OutFrame | TieFrame | { readonly kind: "close" })[] = [];
  readonly #run: ModelRun;
  readonly #id: number;
  readonly #progress: StreamProgress;
  /** The stamp of each command, by offset. */
  readonly #stamps: number[] = [];
  #decided: number;
  #received: number;
  /** The offsets of the last accepted login and SELECT. */
  #user: number;
  #db: number;
  #transaction: number[] | null = null;
  #isResumable = true;
  #isClosed = false;
  /** The writes that are waiting for their group. */
  #unanswered: {
    readonly facts: CommandFacts;
    readonly isError: boolean;
    readonly isNamedWait: boolean;
  }[] = [];

  constructor(run: ModelRun, id: number, open: OpenFrame) {
    this.#run = run;
    this.#id = id;
    this.#progress = new run.scene.Progress(open);
    this.#progress.restored("open");
    this.#decided = open.restart;
    this.#received = open.restart;
    this.#user = open.state[0] ?? 0;
    this.#db = open.state[1] ?? 0;
  }

  receive(frame: AgentFrame): void {
    const progress = this.#progress;
    if (frame.kind === "data") {
      this.#received += frame.bytes.length;
      while (this.#stamps.length <= this.#received) this.#stamps.push(frame.stamp);
      progress.delivered(frame.answered);
    } else if (frame.kind === "restamp") {
      if (!progress.isAtBarrier) throw new Violation("a new stamp arrives without a barrier");
      this.#stamps.fill(frame.stamp);
      progress.delivered(progress.answered);
    } else if (frame.kind === "tie") progress.tied();
    else return;
    this.#proceed();
  }

  #proceed(): void {
    while (!this.#isClosed && this.#decided < this.#received && this.#step());
    this.#answerWrites();
  }

  /** Returns false if the next command is held. */
  #step(): boolean {
    const offset = this.#decided + 1;
    const facts = this.#factsAt(offset);
    const decision = this.#progress.decide(facts, {
      isInOrder: this.#unanswered.length === 0,
      hasTransaction: this.#transaction !== null,
    });
    if (decision.action === "hold") {
      if (decision.until === "tie") this.frames.push({ kind: "tie", handle: 1, offset });
      this.#answerWrites();
      return decision.until === "order";
    }
    this.#decided = offset;
    if (decision.action === "close") this.#close();
    else if (decision.action === "run") this.#execute(facts, decision);
    else {
      if (facts.exec !== "none") this.#transaction = null;
      // A transaction with a refused command runs nothing.
      else if (this.#transaction !== null) this.#transaction = [0];
      this.#answerWrites();
      this.#answer(facts, true);
    }
    return true;
  }

  #factsAt(offset: number): CommandFacts {
    const letter = this.#run.letterAt(offset);
    const queued = this.#transaction;
    const isQueued = queued !== null && letter !== "M" && letter !== "E";
    const isAssumed = letter === "S" || letter === "M";
    const isTied = queued?.some((one) => this.#run.letterAt(one) === "F") === true;
    return {
      offset,
      kind: isQueued ? "plain" : KINDS[letter],
      redirect: isAssumed ? "assumed" : letter === "A" ? "awaited" : "none",
      exec: letter !== "E" ? "none" : isTied ? "tied" : "plain",
    };
  }

  #execute(facts: CommandFacts, decision: Run): void {
    const { offset } = facts;
    const letter = this.#run.letterAt(offset);
    const queued = this.#transaction;
    const isNamedWait = decision.as === "named-wait";
    let isError = false;
    if (letter === "M") {
      isError = queued !== null || !this.#accepts(offset);
      if (!isError) this.#transaction = [];
    } else if (letter === "E") {
      this.#transaction = null;
      isError = queued === null || queued.includes(0);
      const identity = this.#identity(offset, decision);
      for (const one of isError ? [] : (queued ?? [])) this.#apply(one, offset, identity, decision);
    } else if (queued !== null) queued.push(offset);
    else {
      isError = !this.#apply(offset, offset, this.#identity(offset, decision), decision);
      if (letter === "W" || letter === "L")
        return void this.#unanswered.push({ facts, isError, isNamedWait });
    }
    this.#answerWrites();
    this.#answer(facts, isError, isNamedWait);
  }

  /** Runs a command as part of the one at `carrier`. Returns false if the node rejects it. */
  #apply(offset: number, carrier: number, identity: string | null, decision: Run): boolean {
    const letter = this.#run.letterAt(offset);
    if (letter === "A" || letter === "S") {
      if (!this.#accepts(offset)) return false;
      if (letter === "A") this.#user = offset;
      else this.#db = offset;
    } else if (letter !== "F" || !decision.refusesUnnamed) {
      const isResent = this.#progress.isResent(carrier);
      this.#run.ran(offset, {
        node: this.#id,
        identity: letter === "F" ? null : identity,
        isResent,
      });
      const { releaseAfter, releaseThrough } = this.#progress;
      if (identity !== null) this.#run.released(this.#id, releaseAfter, releaseThrough);
    }
    return true;
  }

  #identity(offset: number, { as }: Run): string | null {
    if (as !== "named" && as !== "named-wait") return null;
    return `user ${this.#user}, database ${this.#db}, offset ${offset}, stamp ${this.#stamps[offset]}`;
  }

  /** A rejection of a replayed command closes the connection at once. */
  #accepts(offset: number): boolean {
    if (this.#progress.isReplayed(offset) || this.#run.choose(2) === 0) return true;
    this.#run.steps.push(`node ${this.#id} rejects ${offset}`);
    return false;
  }

  #answerWrites(): void {
    for (const { facts, isError, isNamedWait } of this.#unanswered.splice(0))
      this.#answer(facts, isError, isNamedWait);
  }

  #answer(facts: CommandFacts, isError: boolean, wasNamedWait = false): void {
    const progress = this.#progress;
    if (this.#isClosed || progress.isReplayed(facts.offset)) return;
    const hasTransaction = this.#transaction !== null;
    const reply = { isError, wasNamedWait, hasTransaction, received: this.#received };
    const outcome = progress.replied(facts, reply);
    if (progress.isInTransaction) this.#isResumable &&= !isError;
    else if (facts.kind === "setting") this.#isResumable = true;
    this.frames.push({
      kind: "out",
      handle: 1,
      answered: progress.answered,
      restart: progress.restart,
      isResumable: outcome !== "close" && this.#isResumable && progress.isResumable,
      isListening: false,
      ...(progress.isAtBarrier && { endsWait: true }),
      state: Uint8Array.of(this.#user, this.#db),
      cursor: null,
      bytes: REPLY,
    });
    if (outcome === "close") this.#close();
  }

  #close(): void {
    this.#answerWrites();
    this.#isClosed = true;
    this.frames.push({ kind: "close" });
  }
}

/** One schedule. */
class ModelRun {
  readonly scene: Scene;
  readonly choose: (options: number) => number;
  readonly steps: string[] = [];
  readonly #copies: Copy[][] = [];
  #node: ModelNode | null = null;
  #nodes = 0;
  #stamp = 0;
  #isClosed = false;

  constructor(scene: Scene, choose: (options: number) => number) {
    this.scene = scene;
    this.choose = choose;
  }

  letterAt(offset: number): Letter {
    return this.scene.pipeline[offset - 1] as Letter;
  }

  play(): void {
    const { pipeline, switches } = this.scene;
    const stream = this.#createStream();
    let [sent, mayClose] = [0, false];
    while (!this.#isClosed) {
      const options = [];
      if (sent < pipeline.length) options.push("send");
      if ((this.#node?.frames.length ?? 0) > 0) options.push("deliver");
      if (options.length === 0) break;
      const maySwitch = this.#nodes <= switches;
      if (maySwitch && stream.hasRequests) options.push("switch");
      // On the last node, the order of the agent's steps cannot affect another copy.
      const step = options[maySwitch ? this.choose(options.length) : 0] as string;
      this.steps.push(step);
      if (step === "send") stream.data(Uint8Array.of((sent += 1)));
      else if (step === "deliver") this.#deliver(stream);
      else {
        mayClose ||= !stream.isResumable;
        stream.switchNode();
      }
    }
    if (this.#isClosed ? !mayClose : stream.hasRequests)
      throw new Violation(this.#isClosed ? "[S6] a resumable stream closes" : "the stream hangs");
  }

  ran(offset: number, copy: Copy): void {
    const copies = (this.#copies[offset] ??= []);
    for (const { node, identity } of copies) {
      if (identity === null || identity !== copy.identity || !copy.isResent)
        throw new Violation(
          `[S1] ${offset} runs twice: on node ${node} as (${identity}), and on node ${copy.node} as (${copy.identity})`,
        );
    }
    copies.push(copy);
  }

  released(node: number, after: number, through: number): void {
    for (let offset = after + 1; offset <= through; offset += 1) {
      // The receipt of a queued command belongs to its EXEC.
      const isOwn = (copy: Copy): boolean => copy.identity?.includes(`offset ${offset},`) === true;
      if (this.#copies.flat().some((copy) => copy.node < node && isOwn(copy)))
        throw new Violation(`[S2] node ${node} releases the receipt of ${offset}`);
    }
  }

  #deliver(stream: Stream): void {
    const frame = this.#node?.frames.shift();
    if (frame?.kind === "out") stream.output(frame);
    else if (frame?.kind === "tie") stream.tie(frame.offset);
    else stream.closedByNode({ kind: "close", handle: 1, reason: "ended", error: "" });
  }

  #createStream(): Stream {
    const owner = {
      ports: PORTS,
      input: { bytes: 0 },
      output: { bytes: 0 },
      needsLink: (stream: Stream) => stream.attach(this.#createLink()),
      waits: ignore,
      listens: ignore,
      keepsStreams: () => true,
      isInOutage: () => false,
      closed: () => (this.#isClosed = true),
    };
    return new Stream(owner as unknown as StreamOwner, PIPE, 0);
  }

  #createLink(): NodeLink<Stream> {
    const link = {
      streams: { delete: ignore },
      heardAtMs: 0,
      add: () => 1,
      stamp: () => (this.#stamp += 1),
      send: (frame: AgentFrame) => {
        if (frame.kind !== "open") return this.#node?.receive(frame);
        this.#nodes += 1;
        this.#node = new ModelNode(this, this.#nodes, frame);
      },
    };
    return link as unknown as NodeLink<Stream>;
  }
}

const PORTS = {
  clock: { monotonicMs: () => 0 },
  randomBytes: () => "",
  login: () => null,
  report: ignore,
};

const PIPE: Pipe = {
  write: () => true,
  ...{ end: ignore, close: ignore, destroy: ignore, pause: ignore, resume: ignore },
};

/** Plays every schedule of a scene. Returns their number, or the description of the first violation. */
export function explore(scene: Scene): number | string {
  const choices: { chosen: number; readonly options: number }[] = [];
  for (let count = 1; ; count += 1) {
    let depth = 0;
    const run = new ModelRun(scene, (options) => {
      if (depth === choices.length) choices.push({ chosen: 0, options });
      return choices[depth++]?.chosen ?? 0;
    });
    try {
      run.play();
    } catch (thrown) {
      if (!(thrown instanceof Violation)) throw thrown;
      return `${thrown.message}, in ${scene.pipeline} after: ${run.steps.join(", ")}`;
    }
    let last = choices.at(-1);
    for (; last !== undefined && last.chosen + 1 === last.options; last = choices.at(-1))
      choices.pop();
    if (last === undefined) return count;
    last.chosen += 1;
  }
}
