/** A node that the tests of one suite use in turn, because a start costs more CPU time than most tests. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { Paxlock, withPaxlock, type PaxlockOptions } from "./paxlock-process.ts";
import { afterSuite } from "./suite.ts";
import { untilWith } from "./until.ts";

const until = untilWith({ limitMs: 15_000 });

/** The node that the last test left empty. */
let idle: Paxlock | null = null;

/**
 * Like `withPaxlock`, but if `options` is empty, `body` may get the node of an earlier test, with no keys, scripts or
 * connections. `body` must close its connections, and must not change settings, users or per-lock options.
 */
export async function withReusedPaxlock(
  options: PaxlockOptions,
  body: (paxlock: Paxlock) => Promise<void>,
): Promise<void> {
  if (Object.keys(options).length > 0) return withPaxlock(options, body);
  const paxlock = idle ?? (await start());
  idle = null;
  try {
    await body(paxlock);
    await empty(paxlock);
  } catch (thrown) {
    await paxlock.destroy();
    throw thrown;
  }
  idle = paxlock;
}

async function start(): Promise<Paxlock> {
  const scratch = await mkdtemp(join(tmpdir(), "paxlock-test-"));
  afterSuite(() => rm(scratch, { recursive: true, force: true, maxRetries: 5 }));
  const paxlock = await Paxlock.start({}, scratch);
  afterSuite(() => paxlock.destroy());
  afterSuite(async () => {
    if (idle !== paxlock) return;
    idle = null;
    assert.is(paxlock.exit, null, `the node exited between tests\n${paxlock.stderr}`);
    await paxlock.stop();
  });
  return paxlock;
}

async function empty(paxlock: Paxlock): Promise<void> {
  const client = await paxlock.client();
  await until("the test's connections are closed", async () =>
    /^connected_clients:1\b/m.test(String(await client.call("INFO", "clients"))),
  );
  assert.equal(await client.pipeline([["FLUSHALL"], ["SCRIPT", "FLUSH"]]), ["OK", "OK"]);
  client.close();
}
