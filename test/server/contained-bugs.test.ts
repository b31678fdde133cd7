/** A bug in the parsing of a command or in the encoding of its reply closes one connection, on every path. */
// runner: slow (starts simulated clusters)
import * as assert from "uvu/assert";
import { BugError, present } from "../../src/base/assert.ts";
import { ByteWriter } from "../../src/base/encoding/bytes.ts";
import { HEAP_REPLY_BYTES_MAX } from "../../src/base/limits.ts";
import type { Reply } from "../../src/base/reply.ts";
import type { Plan } from "../../src/commands/plan.ts";
import { lookup } from "../../src/commands/table.ts";
import { REPLY_FAILED } from "../../src/group/error-replies.ts";
import { RequestDecoder } from "../../src/resp/decoder.ts";
import { ReplyWriter } from "../../src/resp/encoder.ts";
import { INTERNAL_ERROR } from "../../src/server/error-replies.ts";
import { LocalClient } from "../../src/server/connections/local-client.ts";
import { TestClient } from "./streams/test-client.ts";
import type { TestLink } from "./streams/test-node.ts";
import { TestNode } from "./streams/test-node.ts";
import { suite } from "../support/suite.ts";

const POISON = "poison";
const FAILED = `-${REPLY_FAILED.text}\r\n`;
const NOT_PARSED = `-${INTERNAL_ERROR.text}\r\n`;

type Method = (...args: unknown[]) => unknown;

/** Runs `body` while `change` replaces a method. */
function withChanged(
  [owner, name]: readonly [object, string],
  change: (original: Method) => Method,
  body: () => void,
): void {
  const original = Reflect.get(owner, name) as Method;
  Reflect.set(owner, name, change(original));
  try {
    body();
  } finally {
    Reflect.set(owner, name, original);
  }
}

/** Runs `body` while a method fails an assertion after any call whose arguments or result contain the poison. */
function withBug(method: readonly [object, string], body: () => void): void {
  const failing = (original: Method): Method =>
    function (this: unknown, ...args) {
      const result = original.apply(this, args);
      if (JSON.stringify([args, result]).includes(POISON)) throw new BugError("planted");
      return result;
    };
  withChanged(method, failing, body);
}

const specOf = (name: string): object => present(lookup([name]), "the command exists").spec;

class Scene {
  readonly node: TestNode;
  readonly warnings: string[] = [];
  readonly #bystander: TestClient;

  constructor(nodes = 1) {
    this.node = new TestNode(nodes);
    for (const frontEnd of this.node.frontEnds)
      frontEnd.onInternalError = (warning) => void this.warnings.push(warning);
    this.#bystander = new TestClient(this.node);
    assert.is(this.call(`SET bad ${POISON}`), "+OK\r\n");
  }

  call(...commands: readonly string[]): string {
    return this.#bystander.call(...commands);
  }

  /** Checks that the bug was counted each time and logged once, and that another client is still served. */
  assertContained(count: number): void {
    const counts = this.node.frontEnds.map(({ port }) => port.statistics().internalErrors);
    assert.is(
      counts.reduce((sum, one) => sum + one),
      count,
    );
    assert.is(this.warnings.length, 1);
    assert.match(this.warnings.join(), "planted");
    assert.is(this.call("SET other 1"), "+OK\r\n");
  }

  /** Sends the commands directly and through a stream. Both must get `expected`, and be closed for good. */
  assertCloses(commands: readonly string[], expected: string): void {
    const client = new TestClient(this.node);
    assert.is(client.call(...commands), expected);
    assert.ok(client.socket.destroyed);
    const link = this.node.run(...commands);
    assert.is(link.text, expected);
    assertEnded(link);
  }
}

/** An agent resumes a stream only after the reasons `dismissed` and `dropped`, or if its link closes. */
function assertEnded({ frames, socket }: TestLink): void {
  const reasons = frames.flatMap((frame) => (frame.kind === "close" ? frame.reason : []));
  assert.equal([reasons, socket.destroyed], [["ended"], false]);
}

const ENCODER = [ReplyWriter.prototype, "write"] as const;

suite("server/contained-bugs", (test) => {
  test("an error replaces a reply that cannot be encoded, and the commands that have started keep their replies", () => {
    const scene = new Scene();
    withBug(ENCODER, () => {
      scene.assertCloses(["PING", "MGET missing bad", "SET late 1"], `+PONG\r\n${FAILED}`);
      scene.assertCloses(["SET a 1", "GET bad", "SET b 1"], `+OK\r\n${FAILED}+OK\r\n`);
    });
    assert.is(scene.call("EXISTS late"), ":0\r\n");
    scene.assertContained(4);
  });

  test("a large reply that waits behind another is contained too", () => {
    const scene = new Scene();
    const large = POISON.padEnd(2 * HEAP_REPLY_BYTES_MAX, ".");
    const results: ((reply: Reply) => void)[] = [];
    const external = () => (): Plan => ({ kind: "external", run: (done) => results.push(done) });
    const client = new TestClient(scene.node);
    withChanged([specOf("echo"), "plan"], external, () => client.call("ECHO 1", "ECHO 2"));
    withBug(ENCODER, () => {
      scene.node.frontEnd.process.post(0, () => [results[1]?.(large), results[0]?.(1)]);
      scene.node.pass(20);
    });
    assert.equal([client.text, client.socket.destroyed], [`:1\r\n${FAILED}`, true]);
    scene.assertContained(1);
  });

  test("a message that cannot be encoded closes its subscribers without an error, and spares the publisher", () => {
    const scene = new Scene();
    const subscriber = new TestClient(scene.node);
    const confirmation = subscriber.call("SUBSCRIBE news");
    const link = scene.node.run("SUBSCRIBE news");
    withBug(ENCODER, () => assert.is(scene.call(`PUBLISH news ${POISON}`), ":2\r\n"));
    assert.equal([subscriber.text, link.text], [confirmation, confirmation]);
    assert.ok(subscriber.socket.destroyed);
    assertEnded(link);
    scene.assertContained(2);
  });

  test("a reply that the leader cannot encode closes the follower's client, and spares the rest of its batch", () => {
    const scene = new Scene(3);
    const follower = scene.node.frontEnds.find(({ port }) =>
      port.groupStatistics().every(({ leader }) => leader !== port.nodeId),
    );
    const [client, other] = [1, 2].map(() => new TestClient(scene.node, follower));
    // Let the follower store the key first, because its log uses the same writer.
    scene.node.pass(200);
    withBug([ByteWriter.prototype, "text"], () => {
      other?.write(Buffer.from("STRLEN bad\r\n"));
      assert.is(client?.call("GET bad"), FAILED);
    });
    assert.equal([client?.socket.destroyed, other?.socket.destroyed], [true, false]);
    assert.is(other?.text, `:${POISON.length}\r\n`);
    scene.assertContained(1);
  });

  test("a client of the HTTP API gets the error", async () => {
    const scene = new Scene();
    const client = new LocalClient(scene.node.frontEnd.server, { user: "default", address: "a:1" });
    await new Promise(setImmediate);
    let reply: Promise<unknown> | undefined;
    withBug(ENCODER, () => {
      scene.node.frontEnd.process.post(0, () => void (reply = client.call("ECHO", POISON)));
      scene.node.pass(20);
    });
    assert.match(JSON.stringify(await reply), REPLY_FAILED.text);
    scene.assertContained(1);
  });

  test("a bug in the decoder or in a command's parser runs neither that command nor later ones", () => {
    const methods = [
      [RequestDecoder.prototype, "next"],
      [specOf("set"), "parse"],
    ] as const;
    for (const method of methods) {
      const scene = new Scene();
      const commands = ["SET a 1", `SET late ${POISON}`, "SET late 1"];
      withBug(method, () => scene.assertCloses(commands, `+OK\r\n${NOT_PARSED}`));
      assert.is(scene.call("EXISTS late"), ":0\r\n");
      scene.assertContained(2);
    }
  });

  test("a bug in the parsing that only streams need closes the stream", () => {
    const scene = new Scene();
    withBug([specOf("lock.acquire"), "onSwitch"], () => {
      const link = scene.node.run("PING", `LOCK.ACQUIRE job ${POISON} 1000`);
      assert.is(link.text, `+PONG\r\n${NOT_PARSED}`);
      assertEnded(link);
    });
    scene.assertContained(1);
  });

  const operation = { kind: "get", db: 0, key: "bad" } as const;
  const shapingPlans = (shape: () => never): Record<string, Plan> => ({
    operation: { kind: "operation", operation, finish: shape },
    group: { kind: "group", group: 0, operation, finish: shape },
    "every-group": { kind: "every-group", operation, merge: shape },
    steps: { kind: "steps", first: { kind: "group", group: 0, operation }, next: shape },
  });
  const throwing = (error: Error) => (): never => {
    throw error;
  };

  for (const [kind, plan] of Object.entries(shapingPlans(throwing(new TypeError("planted"))))) {
    test(`an exception while the result of a plan of kind ${kind} becomes a reply is contained`, () => {
      const scene = new Scene();
      withChanged(
        [specOf("echo"), "plan"],
        () => () => plan,
        () => {
          scene.assertCloses(["ECHO 1"], FAILED);
          scene.assertCloses(["SET a 1", "ECHO 1"], `+OK\r\n${FAILED}`);
        },
      );
      scene.assertContained(4);
    });
  }

  test("a failed assertion in code that reads or changes shared state still stops the node", () => {
    const stops = (command: string) => () => {
      const client = new TestClient(node);
      assert.throws(() => client.call(command), /planted/);
    };
    let { node } = new Scene();
    const { operation: plan } = shapingPlans(throwing(new BugError("planted")));
    withChanged([specOf("echo"), "plan"], () => () => plan, stops("ECHO 1"));
    ({ node } = new Scene());
    withBug(
      [present(lookup(["hset"]), "the command exists"), "run"],
      stops(`HSET hash field ${POISON}`),
    );
  });
});
