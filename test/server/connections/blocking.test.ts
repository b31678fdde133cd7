/** A blocked connection, as with BLPOP: commands pipelined after the blocking one, and how the wait ends. */
import { connect, createServer } from "node:net";
import type { AddressInfo, Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import type { ErrorReply } from "../../../src/base/reply.ts";
import { errorReply, OK } from "../../../src/base/reply.ts";
import { systemClock, systemScheduler } from "../../../src/node/clock.ts";
import { RequestDecoder } from "../../../src/resp/decoder.ts";
import { AnonymousMemory } from "../../../src/server/admission/anonymous-memory.ts";
import type { ConnectionHost } from "../../../src/server/connections/connection.ts";
import { Connection } from "../../../src/server/connections/connection.ts";
import { Intake } from "../../../src/server/admission/intake.ts";
import type { PendingReply } from "../../../src/server/connections/reply-queue.ts";
import { ClientSession } from "../../../src/server/connections/session.ts";
import { SlowLog } from "../../../src/server/diagnostics/slow-log.ts";
import { Counters } from "../../../src/server/diagnostics/statistics.ts";
import { encodeCommand } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";
import { untilWith } from "../../support/until.ts";

/** With this clock, input never waits so long for its turn that it is discarded. */
const STOPPED_CLOCK = { ...systemClock, monotonicMs: () => 0 };

interface Stage {
  readonly client: Socket;
  readonly connection: Connection;
  /** What the client has been sent. */
  received(): string;
  /** Names of commands in the order in which they were executed. */
  readonly executed: string[];
  /** The BLOCK commands that have no reply yet. */
  readonly waits: PendingReply[];
  /** The reason for the end of each wait: an error text, `timeout` or `gone`. */
  readonly ended: string[];
  gone: number;
  readonly slowLog: SlowLog;
  readonly intake: Intake;
}

/** Connects to a fake server on which BLOCK blocks, NOW completes without blocking, and other commands return OK. */
async function withConnection(body: (stage: Stage) => Promise<void>): Promise<void> {
  const listener = createServer({ allowHalfOpen: true });
  await new Promise<void>((resolve) => listener.listen(0, "127.0.0.1", resolve));
  const accepted = new Promise<Socket>((resolve) => listener.once("connection", resolve));
  const client = connect({ port: (listener.address() as AddressInfo).port });
  client.on("error", () => undefined);
  const socket = await accepted;
  const slowLog = new SlowLog(0, 10);
  const host: ConnectionHost = {
    paused: () => undefined,
    inputWaits: () => undefined,
    counters: new Counters(),
    slowLog,
    intake: new Intake({ clock: STOPPED_CLOCK, scheduler: systemScheduler }),
    nowMs: () => performance.now(),
    wallSeconds: () => 0,
    outputLimits: () => ({ outputBytesMax: 0, outputSoftBytesMax: 0, outputSoftSeconds: 0 }),
    needsPassword: () => false,
    dispatch: (args, of) => {
      const [name = ""] = args;
      stage.executed.push(name);
      if (name === "BLOCK") {
        const pending = of.block(undefined);
        stage.waits.push(pending);
        of.blockedBy({
          interrupt: (error: ErrorReply | null) => {
            stage.ended.push(error === null ? "timeout" : error.text);
            pending.resolve(error);
          },
          gone: () => stage.ended.push("gone"),
        });
      } else if (name === "NOW") {
        of.block(undefined).resolve(OK);
        of.blockedBy({ interrupt: () => undefined, gone: () => stage.ended.push("gone") });
      } else if (name === "QUIT") {
        of.reply(OK, args);
        of.end();
      } else {
        of.reply(OK, args);
      }
    },
    heavy: { inFlight: 0 },
    repliesHeld: () => undefined,
    inputHeld: () => undefined,
    overLimit: () => undefined,
    patienceMs: 200,
    failed: (_connection, _place, thrown) => {
      throw thrown;
    },
    anonymous: new AnonymousMemory(Infinity, () => undefined),
    detectPause: () => undefined,
    inputEnded: () => undefined,
    wantsFlush: (of) => {
      setImmediate(() => {
        of.flush();
      });
    },
    closed: () => undefined,
  };
  const session = new ClientSession({
    id: 1,
    address: "",
    localAddress: "",
    connectedAtMs: 0,
    authenticated: true,
  });
  const connection = new Connection(socket, session, { host, decoder: new RequestDecoder() });
  let received = "";
  client.on("data", (chunk) => (received += chunk.toString("latin1")));
  const stage: Stage = {
    client,
    connection,
    received: () => received,
    executed: [],
    waits: [],
    ended: [],
    gone: 0,
    slowLog,
    intake: host.intake,
  };
  connection.onGone = () => (stage.gone += 1);
  try {
    await body(stage);
  } finally {
    client.destroy();
    connection.destroy();
    listener.close();
  }
}

const until = untilWith({ limitMs: 20_000, everyMs: 5 });

function commands(...names: readonly string[]): string {
  return names.map((name) => encodeCommand([name])).join("");
}

suite("server/blocking", (test) => {
  test("commands after a blocking command run once it has replied", async () => {
    await withConnection(async ({ client, connection, waits, executed, received }) => {
      client.write(commands("A", "BLOCK", "B", "BLOCK", "C"));
      await until("first wait", () => waits.length === 1);
      client.write(commands("D"));
      await sleep(20);
      assert.equal(executed, ["A", "BLOCK"]);
      assert.is(connection.session.blocked, true);

      waits[0]?.resolve(1);
      await until("second wait", () => waits.length === 2);
      assert.equal(executed, ["A", "BLOCK", "B", "BLOCK"]);
      waits[1]?.resolve(2);

      await until("all answers", () => received() === "+OK\r\n:1\r\n+OK\r\n:2\r\n+OK\r\n+OK\r\n");
      assert.is(connection.session.blocked, false);
    });
  });

  test("a blocking command delayed by an accept backlog does not block if its client has disconnected", async () => {
    await withConnection(async ({ client, intake, executed, ended, received }) => {
      intake.backlog.isDraining = true;
      client.end(commands("A", "BLOCK", "B"));
      await until("close", () => client.closed);
      assert.equal([executed, ended, received()], [["A", "BLOCK"], ["gone"], "+OK\r\n"]);
    });
  });

  test("commands delayed by an accept backlog still run after a connection reset", async () => {
    await withConnection(async (stage) => {
      stage.intake.backlog.isDraining = true;
      stage.client.write(commands("A", "B"));
      await until("input", () => stage.connection.bufferedBytes > 0);
      stage.client.resetAndDestroy();
      await until("close", () => stage.gone === 1);
      assert.equal(stage.executed, ["A", "B"]);
    });
  });

  test("a blocking command that completes immediately does not block the connection", async () => {
    await withConnection(async ({ client, connection, ended, received }) => {
      client.write(commands("NOW", "NOW", "A"));

      await until("answers", () => received() === "+OK\r\n+OK\r\n+OK\r\n");
      assert.is(connection.interrupt(null), false);
      client.destroy();
      await sleep(20);
      assert.equal(ended, []);
    });
  });

  test("CLIENT UNBLOCK ends a wait with nil or an error, and what follows is executed", async () => {
    await withConnection(async ({ client, connection, waits, ended, received }) => {
      client.write(commands("BLOCK", "BLOCK", "A"));
      await until("first wait", () => waits.length === 1);

      assert.is(connection.interrupt(null), true);
      await until("second wait", () => waits.length === 2);
      assert.is(connection.interrupt(errorReply("UNBLOCKED now")), true);

      await until("answers", () => received() === "$-1\r\n-UNBLOCKED now\r\n+OK\r\n");
      assert.equal(ended, ["timeout", "UNBLOCKED now"]);
      assert.is(connection.interrupt(null), false, "nothing waits any more");
    });
  });

  test("a client that closes while it waits is gone at once, and nothing behind it is executed", async () => {
    await withConnection(async (stage) => {
      const { client, waits, ended, executed } = stage;
      client.write(commands("BLOCK", "A"));
      await until("wait", () => waits.length === 1);

      client.end();

      await until("end", () => stage.gone === 1);
      assert.equal(ended, ["gone"]);
      waits[0]?.resolve(1);
      await sleep(20);
      assert.equal(executed, ["BLOCK"]);
      assert.is(stage.gone, 1, "once");
    });
  });

  test("CLIENT KILL of a client that waits ends the wait at once", async () => {
    await withConnection(async (stage) => {
      stage.client.write(commands("BLOCK"));
      await until("wait", () => stage.waits.length === 1);

      stage.connection.kill();

      assert.equal(stage.ended, ["gone"]);
      assert.is(stage.gone, 1);
    });
  });

  test("QUIT after a blocking command runs once that command has replied", async () => {
    await withConnection(async (stage) => {
      const { client, waits, received } = stage;
      client.write(commands("BLOCK", "QUIT"));
      await until("wait", () => waits.length === 1);
      await sleep(20);
      assert.is(stage.gone, 0);

      waits[0]?.resolve(1);

      await until("end", () => stage.gone === 1);
      await until("answers", () => received() === ":1\r\n+OK\r\n");
      assert.equal(stage.ended, []);
    });
  });

  test("a stopping server reads no more input, and replies to the blocked command", async () => {
    await withConnection(async (stage) => {
      const { client, waits, executed, received } = stage;
      client.write(commands("BLOCK", "A"));
      await until("wait", () => waits.length === 1);

      stage.connection.end();
      waits[0]?.resolve(errorReply("TRYAGAIN stopping"));

      await until("answer", () => received() === "-TRYAGAIN stopping\r\n");
      await until("end", () => stage.gone === 1);
      assert.equal(executed, ["BLOCK"]);
    });
  });

  test("reading pauses while a blocked client floods its connection, and resumes afterwards", async () => {
    await withConnection(async ({ client, connection, waits, executed, received }) => {
      client.write(commands("BLOCK"));
      await until("wait", () => waits.length === 1);
      const count = 80;
      const chunk = encodeCommand(["X", "x".repeat(64 * 1024)]);
      for (let sent = 0; sent < count; sent += 1) client.write(chunk);
      await sleep(100);
      assert.ok(connection.bufferedBytes < 2 * 1024 * 1024, String(connection.bufferedBytes));
      assert.is(executed.length, 1);

      waits[0]?.resolve(1);

      await until("answers", () => received().length === 4 + 5 * count);
    });
  });

  test("time spent blocked does not count for the slow log", async () => {
    await withConnection(async ({ client, waits, slowLog, received }) => {
      client.write(commands("BLOCK"));
      await until("wait", () => waits.length === 1);
      await sleep(20);
      waits[0]?.resolve(1);
      await until("answer", () => received() === ":1\r\n");

      assert.equal(slowLog.entries(), []);
    });
  });
});
