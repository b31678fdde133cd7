/** One connection over a loopback socket, with a dispatcher that answers when the test says so. */
// runner: slow
import { connect, createServer } from "node:net";
import type { AddressInfo, Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import type { PushReply } from "../../../src/base/reply.ts";
import { OK } from "../../../src/base/reply.ts";
import { systemClock, systemScheduler } from "../../../src/node/clock.ts";
import { RequestDecoder } from "../../../src/resp/decoder.ts";
import { UnconfirmedAnswers } from "../../../src/router/unconfirmed-answers.ts";
import type { OutputLimits } from "../../../src/server/connections/connection-output.ts";
import { AnonymousMemory } from "../../../src/server/admission/anonymous-memory.ts";
import type { ConnectionHost } from "../../../src/server/connections/connection.ts";
import { Connection } from "../../../src/server/connections/connection.ts";
import { Intake } from "../../../src/server/admission/intake.ts";
import { Frame } from "../../../src/server/messages/subscriber.ts";
import type { PendingReply } from "../../../src/server/connections/reply-queue.ts";
import { ClientSession } from "../../../src/server/connections/session.ts";
import { SlowLog } from "../../../src/server/diagnostics/slow-log.ts";
import { Counters } from "../../../src/server/diagnostics/statistics.ts";
import { encodeCommand } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";
import { untilWith } from "../../support/until.ts";

const MB = 1024 * 1024;

interface Stage {
  readonly client: Socket;
  readonly connection: Connection;
  /** Commands that were dispatched and not answered yet. */
  readonly waiting: PendingReply[];
  /** The messages that the connection has published, in order. */
  readonly published: string[];
  readonly slowLog: SlowLog;
  readonly pauses: number[];
  needsPassword: boolean;
  /** Whether each reply is newly allocated. */
  fresh: boolean;
  /** `limits` applies to subscribers, and `clientLimits` to all other clients. */
  limits: OutputLimits;
  clientLimits: OutputLimits;
  /** The size of the input that is buffered until the client reads its replies. */
  heldBytes: number;
  /** How often the client was disconnected for not reading. */
  cutOff: number;
  /** Replaces the real clock once it is set. */
  nowMs?: number;
}

const NO_LIMITS: OutputLimits = { outputBytesMax: 0, outputSoftBytesMax: 0, outputSoftSeconds: 0 };

/** A client, and the server's side of its connection. */
async function withConnection(body: (stage: Stage) => Promise<void>): Promise<void> {
  const listener = createServer({ allowHalfOpen: true });
  await new Promise<void>((resolve) => listener.listen(0, "127.0.0.1", resolve));
  const accepted = new Promise<Socket>((resolve) => listener.once("connection", resolve));
  const client = connect({ port: (listener.address() as AddressInfo).port, allowHalfOpen: true });
  client.on("error", () => undefined);
  const socket = await accepted;
  const slowLog = new SlowLog(-1, 10);
  const host: ConnectionHost = {
    paused: (ms) => stage.pauses.push(ms),
    counters: new Counters(),
    slowLog,
    inputWaits: () => undefined,
    // The time budget never ends, so that the tests can count commands.
    intake: new Intake({
      clock: { ...systemClock, monotonicMs: () => 0 },
      scheduler: systemScheduler,
    }),
    nowMs: () => stage.nowMs ?? performance.now(),
    wallSeconds: () => 0,
    outputLimits: (subscribed) => (subscribed ? stage.limits : stage.clientLimits),
    needsPassword: () => stage.needsPassword,
    dispatch: (args, connection) => {
      if (args[0] === "PUBLISH") {
        connection.onceConfirmed(() => {
          stage.published.push(args[1] ?? "");
          connection.reply(stage.published.length, args);
        });
        return;
      }
      if (args[0] === "ECHO") connection.reply(args[1] ?? "", args);
      else if (args[0] === "HEAVY") {
        const pending = connection.defer(args, undefined, true);
        connection.countHeavy(pending, true);
        stage.waiting.push(pending);
      } else if (args[0] === "LATER") {
        const pending = connection.defer(args, undefined, true);
        setImmediate(() => {
          pending.resolve(args[1] ?? "");
        });
      } else stage.waiting.push(connection.defer(args, undefined, stage.fresh));
    },
    heavy: { inFlight: 0 },
    repliesHeld: () => undefined,
    inputHeld: (bytes) => {
      stage.heldBytes += bytes;
    },
    overLimit: () => {
      stage.cutOff += 1;
    },
    patienceMs: 200,
    failed: (_connection, _place, thrown) => {
      throw thrown;
    },
    anonymous: new AnonymousMemory(Infinity, () => undefined),
    detectPause: () => undefined,
    inputEnded: () => undefined,
    wantsFlush: (connection) => {
      setImmediate(() => {
        connection.flush();
      });
    },
    closed: () => undefined,
  };
  const session = new ClientSession({
    id: 1,
    address: "",
    localAddress: "",
    connectedAtMs: 0,
    authenticated: false,
  });
  const connection = new Connection(socket, session, { host, decoder: new RequestDecoder() });
  const stage: Stage = {
    client,
    connection,
    waiting: [],
    published: [],
    pauses: [],
    slowLog,
    needsPassword: false,
    fresh: false,
    limits: NO_LIMITS,
    clientLimits: NO_LIMITS,
    heldBytes: 0,
    cutOff: 0,
  };
  try {
    await body(stage);
  } finally {
    client.destroy();
    connection.destroy();
    listener.close();
  }
}

const until = untilWith({ limitMs: 20_000 });

suite(
  "server/connection",
  (test) => {
    test("a late reply counts as a pause, unless its command has blocked", async () => {
      await withConnection(async (stage) => {
        stage.nowMs = 0;
        stage.client.write(encodeCommand(["GET", "k"]).repeat(2));
        await until("two commands", () => stage.waiting.length === 2);
        for (const pending of [...stage.waiting, stage.connection.block(undefined)]) {
          stage.nowMs += 900;
          pending.resolve(null);
        }
        assert.equal(stage.pauses, [1_800]);
      });
    });

    test("requests in flight are bounded by their bytes, and all are served", async () => {
      await withConnection(async ({ client, waiting }) => {
        const count = 60;
        let received = 0;
        client.on("data", (chunk) => (received += chunk.length));
        client.write(encodeCommand(["SET", "k", "x".repeat(MB)]).repeat(count), "latin1");
        await until("full window", () => waiting.length >= 16);
        await sleep(200);
        assert.is(waiting.length, 16);

        for (let answered = 0; answered < count; answered += 1) {
          await until("command", () => waiting.length > 0);
          waiting.shift()?.resolve(OK);
        }

        await until("reply", () => received === count * 5);
      });
    });

    test("heavy commands in flight double with cheap replies, and shrink with large or late ones", async () => {
      await withConnection(async (stage) => {
        const { client, waiting } = stage;
        stage.nowMs = 0;
        client.resume().write("HEAVY\r\n".repeat(2_000));
        await until("the first window", () => waiting.length === 8);
        const roundTrip = (reply: string): number => {
          for (const pending of waiting.splice(0)) pending.resolve(reply);
          return waiting.length;
        };

        assert.equal(
          Array.from({ length: 6 }, () => roundTrip("")),
          [16, 32, 64, 128, 256, 256],
        );
        stage.nowMs = 1_000;
        assert.ok(roundTrip("") <= 8);
        roundTrip("x".repeat(2 * MB));
        await until(
          "the replies are read",
          () => stage.connection.encodedBytes === 0 && waiting.length === 2,
        );
      });
    });

    test("large replies wait outside the heap, and keep their order", async () => {
      await withConnection(async ({ client, connection, waiting }) => {
        let received = "";
        client.on("data", (chunk: Buffer) => (received += chunk.toString()));
        client.write("HEAVY\r\n".repeat(2));
        await until("both commands", () => waiting.length === 2);
        const large = "x".repeat(5_000);

        waiting[1]?.resolve(large);
        assert.is(waiting[1]?.reply, null);
        assert.ok(connection.encodedBytes > large.length);
        waiting[0]?.resolve(OK);

        await until("both replies", () => received === `+OK\r\n$5000\r\n${large}\r\n`);
        assert.is(connection.encodedBytes, 0);
      });
    });

    for (const close of ["end", "destroy"] as const) {
      test(`heavy commands behind the window still run after the client's ${close}()`, async () => {
        await withConnection(async (stage) => {
          const { client, waiting } = stage;
          stage.nowMs = 0;
          client.resume().write("HEAVY\r\n".repeat(500), () => client[close]());
          let started = 0;

          await until("all commands", () => {
            started += waiting.length;
            for (const pending of waiting.splice(0)) pending.resolve(OK);
            return started === 500;
          });
        });
      });
    }

    test("heavy commands behind the window are dropped if their client has given up", async () => {
      await withConnection(async (stage) => {
        const { client, connection, waiting } = stage;
        stage.nowMs = 0;
        client.write("HEAVY\r\n".repeat(20));
        await until("the first window", () => waiting.length === 8);

        stage.nowMs = 1_000;
        client.end();
        await until("the end", () => connection.lifecycle.isEnding);
        for (const pending of waiting.splice(0)) pending.resolve(OK);

        assert.is(waiting.length, 0);
      });
    });

    for (const command of ["ECHO", "LATER", "PUBLISH"]) {
      test(`a client may write a whole pipeline before it reads: ${command}`, async () => {
        await withConnection(async (stage) => {
          const { client } = stage;
          const count = 150_000;
          const text = "x".repeat(100);
          const last = encodeCommand(["ECHO", "the end"]);
          let written = false;
          const half = encodeCommand([command === "ECHO" ? "ECHO" : "LATER", text]).repeat(
            count / 2,
          );
          const middle = command === "PUBLISH" ? encodeCommand(["PUBLISH", "x"]) : "";
          client.write(half + middle + half + last, "latin1", () => {
            written = true;
          });
          await until("end of the pipeline", () => written);
          let received = "";
          client.on("data", (chunk: Buffer) => {
            received = (received + chunk.toString("latin1")).slice(-20);
          });
          await until("last reply", () => received.endsWith("$7\r\nthe end\r\n"));
          assert.is(stage.heldBytes, 0);
        });
      });
    }

    test("a client that writes on and never reads is disconnected past the output limit", async () => {
      await withConnection(async (stage) => {
        const { client } = stage;
        stage.clientLimits = { ...NO_LIMITS, outputBytesMax: 8 * MB };
        let closed = false;
        client.on("close", () => (closed = true));
        client.write(encodeCommand(["ECHO", "x".repeat(100)]).repeat(400_000), "latin1");
        await until("end", () => stage.cutOff > 0);
        client.resume();
        await until("close", () => closed);
        assert.is(stage.cutOff, 1);
        assert.is(stage.heldBytes, 0);
      });
    });

    test("many short requests do not count as large ones", async () => {
      await withConnection(async ({ client, waiting }) => {
        client.write(encodeCommand(["SET", "k", "v"]).repeat(9_000));

        await until("command", () => waiting.length === 9_000);
      });
    });

    test("replies that are ready wait in the queue while the client does not read", async () => {
      await withConnection(async ({ client, connection, waiting }) => {
        client.pause();
        const count = 200;
        const value = "x".repeat(MB);
        client.write(encodeCommand(["GET", "k"]).repeat(count));
        await until("commands", () => waiting.length === count);

        for (const pending of waiting) pending.resolve(value);
        assert.ok(connection.bufferedBytes <= 2 * MB);
        await sleep(100);
        assert.ok(connection.bufferedBytes <= 3 * MB, String(connection.bufferedBytes));

        let received = 0;
        client.on("data", (chunk) => (received += chunk.length));
        client.resume();
        const expected = count * (MB + "$1048576\r\n\r\n".length);
        await until("replies", () => received === expected);
        assert.is(connection.pendingReplies, 0);
      });
    });

    test("a client that does not read large, newly allocated replies is disconnected", async () => {
      await withConnection(async (stage) => {
        const { client, waiting } = stage;
        client.pause();
        stage.fresh = true;
        client.write(encodeCommand(["EVAL", "s", "0"]).repeat(100));
        await until("commands", () => waiting.length === 100);
        const value = "x".repeat(4 * MB);

        for (const pending of waiting) pending.resolve(value);

        assert.is(stage.connection.pendingReplies, 0);
        let isClosed = false;
        client.on("close", () => (isClosed = true));
        client.on("end", () => (isClosed = true));
        client.resume();
        await until("end", () => isClosed);
      });
    });

    test("a reply that would be too long is an error, and the connection goes on", async () => {
      await withConnection(async ({ client, waiting }) => {
        let text = "";
        client.on("data", (chunk) => (text += chunk.toString("latin1")));
        client.write(encodeCommand(["MGET", "k"]) + encodeCommand(["GET", "k"]));
        await until("commands", () => waiting.length === 2);

        waiting[0]?.resolve(new Array<string>(5_000).fill("x".repeat(MB)));
        waiting[1]?.resolve("v");

        await until("replies", () => text.endsWith("$1\r\nv\r\n"));
        assert.match(
          text,
          /^-LIMIT the reply is longer than the 67108864 bytes .*\r\n\$1\r\nv\r\n$/,
        );
      });
    });

    const message = (text: string): Frame => new Frame(["message", "c", text]);
    const confirmation = (name: string): PushReply => ({
      kind: "push",
      items: ["subscribe", name, 1],
    });

    test("PUBLISH waits until the early answers of all groups are confirmed", async () => {
      await withConnection(async ({ client, waiting, published }) => {
        client.write("WRITE\r\nWRITE\r\nPUBLISH a\r\nPUBLISH b\r\n");
        await until("the writes", () => waiting.length === 2);
        const groups = waiting.map((pending) => {
          const answers = new UnconfirmedAnswers();
          answers.add(pending, { sequence: 7, tick: 0 });
          pending.resolve(OK);
          return answers;
        });
        for (const answers of groups) {
          answers.releaseThrough("sequence", 6);
          assert.equal(published, []);
          answers.releaseThrough("sequence", 7);
        }
        await until("the messages", () => published.join() === "a,b");
      });
    });

    test("a push about a lock follows the pending replies, but not that of a blocked command", async () => {
      await withConnection(async ({ client, connection }) => {
        let text = "";
        client.on("data", (chunk) => (text += chunk.toString("latin1")));
        connection.session.protocol = 3;
        const push = (name: string): void => connection.pushAfterReplies(new Frame([name]));
        push("a");
        const pending = connection.defer([], undefined, true);
        push("c");
        const blocked = connection.block(undefined);
        push("d");
        push("e");
        pending.resolve("b");
        push("f");
        await until("the pushes", () => text.includes("f"));
        blocked.resolve("g");
        await until("the last reply", () => text.includes("g"));
        assert.equal([text.replaceAll(/[^a-z]/g, ""), connection.pendingReplies], ["abcdefg", 0]);
      });
    });

    for (const protocol of [2, 3] as const) {
      const type = protocol === 2 ? "\\*" : ">";
      const sent = (text: string): string =>
        `${type}3 \\$7 message \\$1 c \\$${text.length} ${text} `;

      test(`a Pub/Sub message is written between replies, in RESP${protocol}`, async () => {
        await withConnection(async ({ client, connection }) => {
          let text = "";
          client.on("data", (chunk) => (text += chunk.toString("latin1").replaceAll("\r\n", " ")));
          connection.session.protocol = protocol;
          connection.confirm([confirmation("c"), confirmation("d")], []);
          connection.push(message("one"));
          connection.reply(OK, []);
          connection.push(message("two"));
          const confirmed = (name: string): string => `${type}3 \\$9 subscribe \\$1 ${name} :1 `;
          const expected = `^${confirmed("c")}${confirmed("d")}${sent("one")}\\+OK ${sent("two")}$`;
          await until("messages", () => new RegExp(expected).test(text));
        });
      });

      test(`a Pub/Sub message never overtakes the subscription's confirmation or earlier messages, in RESP${protocol}`, async () => {
        await withConnection(async ({ client, connection, waiting }) => {
          let text = "";
          client.on("data", (chunk) => (text += chunk.toString("latin1").replaceAll("\r\n", " ")));
          connection.session.protocol = protocol;
          client.write(encodeCommand(["GET", "k"]));
          await until("command", () => waiting.length === 1);
          connection.confirm([confirmation("c")], []);
          connection.push(message("one"));
          client.write(encodeCommand(["GET", "l"]));
          await until("command", () => waiting.length === 2);
          connection.push(message("two"));
          waiting[1]?.resolve("l");
          waiting[0]?.resolve("k");
          connection.push(message("three"));
          const expected = `^\\$1 k ${type}3 \\$9 subscribe \\$1 c :1 ${sent("one")}\\$1 l ${sent("two")}${sent("three")}$`;
          await until("messages", () => new RegExp(expected).test(text)).catch((error: unknown) => {
            throw new Error(text, { cause: error });
          });
          assert.is(connection.pendingReplies, 0);
          if (protocol === 2) return;
          // All delayed output has been written, so the next message is not delayed.
          client.write(encodeCommand(["GET", "m"]));
          await until("command", () => waiting.length === 3);
          connection.push(message("four"));
          await until("message", () => text.endsWith("four "));
        });
      });
    }

    test("a pending command delays messages only in RESP2, where they could be mistaken for its reply", async () => {
      for (const protocol of [2, 3] as const) {
        await withConnection(async ({ client, connection, waiting }) => {
          let text = "";
          client.on("data", (chunk) => (text += chunk.toString("latin1")));
          connection.session.protocol = protocol;
          connection.confirm([confirmation("c")], []);
          client.write(encodeCommand(["GET", "k"]));
          await until("command", () => waiting.length === 1);
          connection.push(message("one"));
          if (protocol === 3) {
            await until("message", () => text.endsWith("one\r\n"));
          } else {
            await sleep(50);
            assert.not.ok(text.includes("one"));
          }
          waiting[0]?.resolve("k");
          const last = protocol === 3 ? "$1\r\nk\r\n" : "one\r\n";
          await until("rest", () => text.endsWith(last));
        });
      }
    });

    test("CLIENT REPLY suppresses neither Pub/Sub messages nor subscription confirmations, but a confirmation consumes SKIP", async () => {
      await withConnection(async ({ client, connection, waiting }) => {
        let text = "";
        client.on("data", (chunk) => (text += chunk.toString("latin1")));
        const { session } = connection;
        session.replyMode = "skip";
        connection.confirm([confirmation("c")], []);
        assert.is(session.replyMode, "on");
        session.replyMode = "off";
        client.write(encodeCommand(["GET", "k"]));
        await until("command", () => waiting.length === 1);
        connection.confirm([confirmation("d")], []);
        connection.push(message("one"));
        waiting[0]?.resolve("k");
        const count = (): number => text.split("*3\r\n").length - 1;
        await until("frames", () => count() === 3);
        assert.not.ok(text.includes("$1\r\nk"));
      });
    });

    test("a subscriber that does not read is disconnected past the hard limit, even within one event-loop iteration", async () => {
      for (const behindReply of [false, true]) {
        await withConnection(async (stage) => {
          const { client, connection, waiting } = stage;
          stage.limits = { ...NO_LIMITS, outputBytesMax: 8 * MB };
          connection.session.channels = 1;
          client.pause();
          if (behindReply) {
            client.write(encodeCommand(["GET", "k"]));
            await until("command", () => waiting.length === 1);
          }
          let isClosed = false;
          client.on("close", () => (isClosed = true));
          client.on("end", () => (isClosed = true));
          // Once the limit is exceeded, no further message is buffered.
          let taken = 0;
          class CountedFrame extends Frame {
            override bytes(protocol: 2 | 3): Buffer {
              taken += 1;
              return super.bytes(protocol);
            }
          }
          const frame = new CountedFrame(["message", "c", "x".repeat(MB)]);
          for (let pushed = 0; pushed < 100; pushed += 1) connection.push(frame);
          assert.ok(taken <= 16, String(taken));
          assert.is(connection.pendingReplies, 0);
          client.resume();
          await until("end", () => isClosed);
        });
      }
    });

    test("a subscriber is disconnected if its output stays above the soft limit for too long", async () => {
      await withConnection(async (stage) => {
        const { client, connection } = stage;
        stage.limits = { ...NO_LIMITS, outputSoftBytesMax: 4 * MB, outputSoftSeconds: 0.2 };
        stage.nowMs = 0;
        connection.session.channels = 1;
        client.pause();
        for (let pushed = 0; pushed < 12; pushed += 1) connection.push(message("x".repeat(MB)));
        assert.not.ok(connection.closeIfOverLimit());
        stage.nowMs = 200;
        assert.not.ok(connection.closeIfOverLimit());
        stage.nowMs = 201;
        assert.ok(connection.closeIfOverLimit());
      });
    });

    test("a connection that ends is sent no more messages", async () => {
      await withConnection(async ({ client, connection }) => {
        let text = "";
        client.on("data", (chunk) => (text += chunk.toString("latin1")));
        connection.reply(OK, []);
        connection.end();
        connection.push(message("one"));
        let isEnded = false;
        client.on("end", () => (isEnded = true));
        await until("end", () => isEnded);
        assert.is(text, "+OK\r\n");
      });
    });

    test("PUBLISH runs after all earlier commands have replied, and before later ones", async () => {
      await withConnection(async ({ client, connection, waiting, published }) => {
        let text = "";
        client.on("data", (chunk) => (text += chunk.toString("latin1")));
        const get = encodeCommand(["GET", "k"]);
        const publish = (what: string): string => encodeCommand(["PUBLISH", what]);
        client.write(publish("a") + get + get + publish("b") + publish("c") + get + publish("d"));
        await until("commands", () => waiting.length === 2);
        assert.equal(published, ["a"]);

        waiting[1]?.resolve("two");
        assert.equal(published, ["a"]);
        // Commands that are still queued at the end of input are executed anyway.
        client.end();
        await sleep(50);
        assert.is(waiting.length, 2);
        waiting[0]?.resolve("one");
        assert.equal(published, ["a", "b", "c"]);
        await until("command", () => waiting.length === 3);
        waiting[2]?.resolve("three");
        assert.equal(published, ["a", "b", "c", "d"]);
        const all = ":1\r\n$3\r\none\r\n$3\r\ntwo\r\n:2\r\n:3\r\n$5\r\nthree\r\n:4\r\n";
        await until("replies", () => text === all);
        await until("end", () => connection.lifecycle.isEnding);
      });
    });

    test("a deferred PUBLISH is dropped if its connection is destroyed", async () => {
      await withConnection(async ({ client, connection, waiting, published }) => {
        client.write(encodeCommand(["GET", "k"]) + encodeCommand(["PUBLISH", "a"]));
        await until("command", () => waiting.length === 1);
        await sleep(20);
        connection.destroy();
        waiting[0]?.resolve(OK);
        assert.equal(published, []);
      });
    });

    test("arguments are freed when the command completes, or immediately if the slow log is off", async () => {
      await withConnection(async ({ client, waiting, slowLog }) => {
        client.write(encodeCommand(["GET", "k"]));
        await until("command", () => waiting.length === 1);
        assert.equal(waiting[0]?.args, []);

        slowLog.thresholdMicroseconds = 0;
        client.write(encodeCommand(["GET", "second"]));
        await until("command", () => waiting.length === 2);
        assert.equal(waiting[1]?.args, ["GET", "second"]);
        // The second reply must wait for the first, but the second command's arguments can be freed.
        waiting[1]?.resolve(OK);
        assert.equal(waiting[1]?.args, []);
        assert.equal(slowLog.entries()[0]?.args, ["GET", "second"]);
      });
    });

    test("the limits for unauthenticated clients follow changes of the login and the password", async () => {
      await withConnection(async (stage) => {
        const { client, connection, waiting } = stage;
        let text = "";
        client.on("data", (chunk) => (text += chunk.toString("latin1")));
        const long = encodeCommand(Array.from({ length: 11 }, () => "x"));
        stage.needsPassword = false;
        client.write(long);
        await until("command without a password", () => waiting.length === 1);

        stage.needsPassword = true;
        connection.session.authenticated = true;
        client.write(long);
        await until("command of one who is known", () => waiting.length === 2);

        connection.session.authenticated = false;
        client.write(long);
        for (const pending of waiting) pending.resolve(OK);
        await until("refusal", () => text.includes("unauthenticated multibulk length"));
        assert.is(waiting.length, 2);
      });
    });
  },
  { timeoutMs: 120_000 },
);
