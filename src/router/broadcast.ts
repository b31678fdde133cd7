/**
 * Messages that clients publish are sent by their node to every other node, at most once.
 *
 * As in Redis, a message that meets a broken link is lost there. Messages share the links with the
 * consensus of the groups, so a node takes no more of them than leaves room for that.
 */
import { PUBLISHED_BYTES_PER_TICK_MAX } from "../base/limits.ts";
import { FEATURES } from "../machine/feature-level.ts";
import { bareName, nameIn, ownerOf } from "../machine/namespace.ts";
import type {
  PublishMessage,
  ShardPublishMessage,
  TenantPublishMessage,
} from "../wire/peer-messages.ts";
import type { ReplicaContext } from "../group/context.ts";
import type { OnPublished } from "../replica/options.ts";

/** Bytes that a message counts in addition to its channel and text. */
const OVERHEAD_BYTES = 64;

export class Broadcast {
  readonly #context: ReplicaContext;
  readonly #onPublished: OnPublished;
  #tick = 0;
  /** Sent in this tick, to all nodes. */
  #bytes = 0;

  /** `onPublished` is told what clients of other nodes have published. */
  constructor(context: ReplicaContext, onPublished: OnPublished) {
    this.#context = context;
    this.#onPublished = onPublished;
  }

  /**
   * Sends a message to all other nodes, whose channel is named as in `machine/namespace.ts`; false where there have
   * been too many in this tick.
   */
  publish(channel: string, message: string, sharded = false): boolean {
    const { self, members, tick, outbound } = this.#context;
    if (tick !== this.#tick) {
      this.#tick = tick;
      this.#bytes = 0;
    }
    if (this.#bytes >= PUBLISHED_BYTES_PER_TICK_MAX) return false;
    const published = messageOf(channel, message, sharded);
    // Nobody hears a shard channel, or a tenant's, at a node that does not know them.
    const level = published.kind === "publish" ? 0 : FEATURES.shardChannels;
    for (const { id } of members) {
      if (id === self || !outbound.isConnected(id)) continue;
      if (level > 0 && outbound.featureLevelOf(id) < level) continue;
      outbound.add(id, published);
      this.#bytes += channel.length + message.length + OVERHEAD_BYTES;
    }
    this.#context.wake();
    return true;
  }

  received(published: Published): void {
    const { kind, channel, message } = published;
    if (kind === "tenant-publish") {
      this.#onPublished(nameIn(published.db, channel), message, published.sharded);
    } else this.#onPublished(channel, message, kind === "shard-publish");
  }
}

type Published = PublishMessage | ShardPublishMessage | TenantPublishMessage;

function messageOf(name: string, message: string, sharded: boolean): Published {
  const db = ownerOf(name);
  const channel = bareName(name);
  if (db !== 0) return { kind: "tenant-publish", db, sharded, channel, message };
  return { kind: sharded ? "shard-publish" : "publish", channel, message };
}
