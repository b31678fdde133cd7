/** Which senders get a reply, and how often, when a batch is abandoned, lost or proposed again. */
import * as assert from "uvu/assert";
import type { Reply } from "../../src/base/reply.ts";
import { errorReply } from "../../src/base/reply.ts";
import { NO_OP } from "../../src/group/no-op.ts";
import type { OriginSink } from "../../src/group/request.ts";
import { Batch } from "../../src/replica/batch.ts";
import { nameOf } from "../machine/receipts/named.ts";
import { suite } from "../support/suite.ts";
import { setNx } from "./world.ts";

const UNKNOWN = errorReply("UNKNOWN");
const REFUSED = errorReply("CLUSTERDOWN");

/** Records the replies to a forwarding node. */
class Origin implements OriginSink {
  readonly told: string[] = [];

  resolve(): void {
    this.told.push("reply");
  }

  refused(): void {
    this.told.push("refused");
  }

  forgotten(): void {
    this.told.push("forgotten");
  }
}

/** Returns a batch with a local client's operation between two forwarded operations. */
function mixed(): { batch: Batch; client: Reply[]; origin: Origin } {
  const batch = new Batch(7);
  const client: Reply[] = [];
  const origin = new Origin();
  const name = (sequence: number) => ({ node: 2, boot: 1, sequence, floor: 1 });
  batch.addForwarded(setNx("a", "1"), origin, name(1));
  batch.add(setNx("b", "2"), { resolve: (reply) => client.push(reply) });
  batch.addForwarded(setNx("c", "3"), origin, name(2));
  return { batch, client, origin };
}

suite("replica/batch", (test) => {
  test("an abandoned batch proposes only its forwarded operations again", () => {
    const { batch, client, origin } = mixed();
    batch.abandon(UNKNOWN);

    const again = batch.forOrigins();

    assert.equal(again.operations, [setNx("a", "1"), setNx("c", "3")]);
    assert.equal(
      again.origins.map(({ index, sequence }) => [index, sequence]),
      [
        [0, 1],
        [1, 2],
      ],
    );
    assert.is(again.sinceTick, 7);
    batch.refuse(REFUSED);
    again.refuse(REFUSED);
    assert.equal(client, [UNKNOWN], "it is told once");
    assert.equal(origin.told, ["refused", "refused"]);
  });

  test("a cancelled write loses its name, also when its batch is proposed again", () => {
    const batch = new Batch(7);
    const names = [nameOf(10, 0), nameOf(20, 0)];
    for (const [at, name] of names.entries()) {
      const sink = Object.assign(new Origin(), { context: { name } });
      batch.addForwarded(setNx("a", "1"), sink, { node: 2, boot: 1, sequence: at + 1, floor: 1 });
    }
    batch.cancel(0);

    for (const { operations, names: kept } of [batch, batch.forOrigins()]) {
      assert.equal(operations, [NO_OP, setNx("a", "1")]);
      assert.equal(kept, [undefined, names[1]]);
    }
  });

  test("a client that has received UNKNOWN gets no second error", () => {
    const { batch, client, origin } = mixed();
    batch.abandon(UNKNOWN);
    batch.refuse(REFUSED);

    assert.equal(client, [UNKNOWN]);
    assert.equal(origin.told, ["refused", "refused"]);
  });
});
