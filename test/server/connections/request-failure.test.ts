/** An exception while a command is planned ends one connection; a failed assertion still stops the node. */
import * as assert from "uvu/assert";
import { BugError } from "../../../src/base/assert.ts";
import type { Reply } from "../../../src/base/reply.ts";
import type { ServerPort } from "../../../src/commands/server-port.ts";
import type { Connection } from "../../../src/server/connections/connection.ts";
import { Dispatcher } from "../../../src/server/dispatcher.ts";
import { fatalOnFailure } from "../../../src/server/connections/request-failure.ts";
import { Counters } from "../../../src/server/diagnostics/statistics.ts";
import { fakeServer, fakeSession, textOf, words } from "../../commands/fakes.ts";
import { suite } from "../../support/suite.ts";

/** Dispatches commands of one connection. Returns what happened to it, and the warnings. */
function dispatch(lines: readonly string[], changes: Partial<ServerPort>): string[] {
  const events: string[] = [];
  const dispatcher = new Dispatcher({
    node: {
      history: { gate: { isClosed: false } },
      health: { refusesRequests: false },
      remote: { isEnabled: false },
      scripts: { mayBeRemote: false },
    },
    port: fakeServer(changes),
    counters: new Counters(),
    traffic: { rate: () => null, queue: () => null, fullQueueMs: () => null },
    warn: (text: string) => events.push(text),
  } as unknown as ConstructorParameters<typeof Dispatcher>[0]);
  const connection = {
    input: { overdue: null, chunkAtMs: 0 },
    session: fakeSession(),
    inOrder: (command: () => void) => command(),
    reply: (reply: Reply) => events.push(String(textOf(reply))),
    destroy: () => events.push("destroyed"),
    end: () => events.push("closed"),
  } as unknown as Connection;
  for (const line of lines) dispatcher.dispatch(words(line), connection);
  return events;
}

function throwing(error: Error): () => never {
  return () => {
    throw error;
  };
}

suite("server/request-failure", (test) => {
  test("an exception during planning is logged, and the client gets an error and is disconnected", () => {
    const broken = { slowLog: throwing(new TypeError("planted")) };
    for (const lines of [["SLOWLOG GET"], ["MULTI", "SLOWLOG GET", "EXEC"]]) {
      const [warning, reply, end] = dispatch(lines, broken).slice(-3);
      assert.match(String(warning), /internal error in the command 'slowlog\|get'.*planted/);
      assert.match(String(reply), /^ERR internal error/);
      assert.is(end, "closed");
    }
  });

  test("an HTTP request does not hide an internal error, and neither warning is repeated", () => {
    const broken = { slowLog: throwing(new TypeError("planted")) };
    const lines = ["POST / HTTP/1.1", "SLOWLOG GET"];
    const events = dispatch([...lines, ...lines], broken);
    const warnings = events.filter((event) => event.startsWith("closed a connection"));
    assert.is(warnings.length, 2);
    assert.match(String(warnings[0]), /speaks HTTP/);
    assert.match(String(warnings[1]), /internal error.*planted/);
  });

  test("a failed assertion during planning is not caught", () => {
    const broken = { slowLog: throwing(new BugError("planted")) };
    assert.throws(() => dispatch(["SLOWLOG GET"], broken), /planted/);
  });

  test("an exception in the replica is not caught, even when a command reached it during planning", () => {
    const unblock = fatalOnFailure(throwing(new TypeError("planted")));
    const broken = { locks: { ...fakeServer().locks, unblock } };
    assert.throws(
      () => dispatch(["CLIENT UNBLOCK 1"], broken),
      (thrown: unknown) => thrown instanceof BugError,
    );
  });
});
