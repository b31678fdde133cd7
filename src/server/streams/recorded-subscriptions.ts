/**
 * A stream's subscriptions at its answered offset, as the last commands of its state. The agent needs the whole state
 * after each change, so the names are kept in encoded blocks, and a change encodes only its own block again.
 */
import { present } from "../../base/assert.ts";
import { NameMap } from "../../base/collections/name-map.ts";
import type { ByteWriter } from "../../base/encoding/bytes.ts";
import { bareName } from "../../machine/namespace.ts";
import type { PubSub, SubscriptionKind } from "../messages/pubsub.ts";
import type { Subscriber } from "../messages/subscriber.ts";

export const BLOCK_NAMES_MAX = 64;

/** The channels of keyspace notifications, lock events and invalidations begin with this. They cannot be replayed. */
const SERVER_CHANNEL_PREFIX = "__";

export class RecordedSubscriptions {
  readonly #commands: Readonly<Record<SubscriptionKind, SubscribeCommand>> = {
    channel: new SubscribeCommand("SUBSCRIBE"),
    pattern: new SubscribeCommand("PSUBSCRIBE"),
    shardChannel: new SubscribeCommand("SSUBSCRIBE"),
  };
  /** The changes since the last {@link update}. Their commands may still be unanswered. */
  readonly #changes: [kind: SubscriptionKind, name: string, isAdded: boolean][] = [];
  #serverChannels = 0;

  constructor(pubsub: PubSub, subscriber: Subscriber) {
    pubsub.follow(subscriber, (...change) => void this.#changes.push(change));
  }

  /** The size of the commands, or Infinity if another node could not replay their messages. */
  get bytes(): number {
    const { channel, pattern, shardChannel } = this.#commands;
    return this.#serverChannels > 0 ? Infinity : channel.bytes + pattern.bytes + shardChannel.bytes;
  }

  /** Records the changes so far. */
  update(): void {
    for (const [kind, name, isAdded] of this.#changes.splice(0)) {
      if (isAdded) this.#commands[kind].add(name);
      else this.#commands[kind].delete(name);
      if (mayBeServerChannel(kind, bareName(name))) this.#serverChannels += isAdded ? 1 : -1;
    }
  }

  writeTo(writer: ByteWriter): void {
    for (const command of Object.values(this.#commands)) command.writeTo(writer);
  }
}

interface Block {
  readonly names: string[];
  encoded: Uint8Array | null;
}

/** One command with its qualified names, in the order of their subscription. */
class SubscribeCommand {
  readonly #verb: string;
  readonly #blocks = new Set<Block>();
  readonly #blockOf = new NameMap<Block>();
  #last: Block | null = null;
  #namesBytes = 0;

  constructor(verb: string) {
    this.#verb = verb;
  }

  get bytes(): number {
    const { size } = this.#blockOf;
    return size === 0 ? 0 : varintBytes(1 + size) + textBytes(this.#verb) + this.#namesBytes;
  }

  add(name: string): void {
    if (this.#last === null || this.#last.names.length === BLOCK_NAMES_MAX)
      this.#last = { names: [], encoded: null };
    const block = this.#last;
    block.names.push(name);
    block.encoded = null;
    this.#blocks.add(block);
    this.#blockOf.set(name, block);
    this.#namesBytes += textBytes(bareName(name));
  }

  delete(name: string): void {
    const block = present(this.#blockOf.get(name), "only a subscription ends");
    block.names.splice(block.names.indexOf(name), 1);
    block.encoded = null;
    if (block.names.length === 0) this.#blocks.delete(block);
    this.#blockOf.delete(name);
    this.#namesBytes -= textBytes(bareName(name));
  }

  writeTo(writer: ByteWriter): void {
    if (this.#blockOf.size === 0) return;
    writer.varint(1 + this.#blockOf.size);
    writer.text(this.#verb);
    for (const block of this.#blocks) {
      const start = writer.length;
      if (block.encoded !== null) writer.bytes(block.encoded);
      else for (const name of block.names) writer.text(bareName(name));
      block.encoded ??= writer.written().slice(start);
    }
  }
}

function textBytes({ length }: string): number {
  return varintBytes(length) + length;
}

function varintBytes(value: number): number {
  return value < 0x80 ? 1 : 1 + varintBytes(value >>> 7);
}

function mayBeServerChannel(kind: SubscriptionKind, name: string): boolean {
  if (kind === "shardChannel") return false;
  if (name.startsWith(SERVER_CHANNEL_PREFIX)) return true;
  return kind === "pattern" && /^_?[*?[\\]/.test(name);
}
