/** Runs `paxlock serve` as a real process: startup message, startup errors and shutdown. */
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { createServer } from "node:net";
import type { AddressInfo } from "node:net";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { OWNER_FILE } from "../../src/storage/folder-owner.ts";
import { DATA_FILE, FOLDER_FORMAT, META_ROW } from "../../src/storage/format.ts";
import { StateFile } from "../../src/storage/state-file.ts";
import { VERSION } from "../../src/config/version.ts";
import { ManagedProcess, type Exit } from "../support/managed-process.ts";
import { Paxlock, paxlockCommand, runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import { RespClient } from "../support/resp-client.ts";
import { RespError } from "../support/resp3-reader.ts";
import { suite } from "../support/suite.ts";
import { startOnTerminal } from "../support/terminal.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { untilWith } from "../support/until.ts";

const until = untilWith({ limitMs: 20_000 });

suite(
  "cli/serve",
  (test) => {
    test("one JSON log line reports that the node is ready, with its address", async () => {
      await withPaxlock({ args: ["--groups", "3"] }, (paxlock) => {
        const line = paxlock.log.find(({ msg }) => msg === "ready") ?? {};
        const { address, port, directory, version, groups, try: command } = line;

        assert.equal(
          { address, port, directory, version, groups, try: command },
          {
            address: "127.0.0.1",
            port: paxlock.port,
            directory: paxlock.directory,
            version: VERSION,
            groups: 3,
            try: `redis-cli -p ${paxlock.port} SET my-lock me NX PX 30000`,
          },
        );
        assert.is(paxlock.stderr, "");
      });
    });

    test("a node starts from a redis.conf with the bind line that comes with Redis", async () => {
      await withTemporaryDirectory(async (cwd) => {
        const file = join(cwd, "redis.conf");
        writeFileSync(file, "bind 127.0.0.1 -::1\nprotected-mode yes\ntcp-backlog 511\n");
        await withPaxlock({ args: ["--config", file] }, async (paxlock) => {
          const client = await paxlock.client();

          assert.is(await client.call("SET", "a", "me", "NX", "PX", "60000"), "OK");
          assert.equal(await client.call("CONFIG", "GET", "bind"), ["bind", "127.0.0.1 -::1"]);
        });
      });
    });

    test("the pretty log shows the address, data directory, version and an example command", async () => {
      await withTemporaryDirectory(async (cwd) => {
        const args = ["serve", "--port", "0", "--dir", "data", "--log-format", "pretty"];
        const node = new ManagedProcess(paxlockCommand(args, {}, cwd));
        const port = await node.until(
          () => /^ {2}address +127\.0\.0\.1:(\d+)$/m.exec(node.stdout)?.[1] ?? null,
        );

        assert.not.equal(port, "0");
        assert.match(node.stdout, `Paxlock ${VERSION} is ready.`);
        assert.match(node.stdout, join(cwd, "data"));
        assert.match(node.stdout, `redis-cli -p ${port} SET my-lock me NX PX 30000`);
        const { code } = await node.end("SIGINT");
        assert.is(code, 0);
        assert.match(node.stdout, /INFO: stopped\n$/);
      });
    });

    test("options come from the file and from variables too, and a password is asked for", async () => {
      await withTemporaryDirectory(async (cwd) => {
        writeFileSync(join(cwd, "secret"), "s3 cret\n");
        writeFileSync(join(cwd, "paxlock.conf"), "requirepass-file secret\nmaxclients 77\n");
        const env = { PAXLOCK_CONFIG: join(cwd, "paxlock.conf"), PAXLOCK_TIMEOUT: "5m" };
        const options = { directory: join(cwd, "data"), env };
        const paxlock = await Paxlock.start(options, cwd);
        try {
          const client = await paxlock.client();

          const refusal = await client.call("GET", "a");
          assert.instance(refusal, RespError);
          assert.is((refusal as RespError).code, "NOAUTH");
          assert.is(await client.call("AUTH", "s3 cret"), "OK");
          assert.equal(await client.call("CONFIG", "GET", "maxclients"), ["maxclients", "77"]);
          assert.equal(await client.call("CONFIG", "GET", "timeout"), ["timeout", "300"]);
          assert.not.match(paxlock.stdout, /s3 cret/);
          await paxlock.stop();
        } finally {
          await paxlock.destroy();
        }
      });
    });

    for (const signal of ["SIGTERM", "SIGINT"] as const) {
      test(`${signal} stops the node with exit code 0, and acknowledged writes survive`, async () => {
        await withPaxlock({}, async (paxlock) => {
          const client = await paxlock.client();
          assert.is(await client.call("SET", "lock", "me", "NX", "PX", 60_000), "OK");

          assert.equal(await paxlock.kill(signal), { code: 0, signal: null });

          assert.is(paxlock.log.at(-1)?.msg, "stopped");
          assert.is(paxlock.stderr, "");
          await paxlock.restart();
          assert.is(await (await paxlock.client()).call("GET", "lock"), "me");
        });
      });
    }

    test("SHUTDOWN stops the node gracefully with exit code 0", async () => {
      await withPaxlock({}, async (paxlock) => {
        await (await paxlock.client()).send("SHUTDOWN\r\n");

        await until("the node exits", () => paxlock.exit !== null);

        assert.equal(paxlock.exit, { code: 0, signal: null });
        assert.is(paxlock.log.at(-1)?.msg, "stopped");
      });
    });

    for (const [signal, expected] of [
      ["SIGTERM", 143],
      ["SIGINT", 130],
    ] as const) {
      test(`a second signal (${signal}) ends the process at once with code ${expected}`, async () => {
        const exit = await endedByTwoSignals(signal);

        assert.equal(exit, { code: expected, signal: null });
      });
    }

    test("an uncaught exception is logged as fatal and ends the process with code 70", async () => {
      const throwOnSignal =
        "process.once('SIGUSR2', () => { throw new Error('broken invariant'); })";
      const env = {
        NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(throwOnSignal)}`,
      };
      await withPaxlock({ env }, async (paxlock) => {
        assert.equal(await paxlock.kill("SIGUSR2"), { code: 70, signal: null });

        const last = paxlock.log.at(-1);
        assert.is(last?.["level"], "fatal");
        assert.match(JSON.stringify(last), /broken invariant/);
        assert.is(paxlock.stderr, "paxlock: stopped by a bug: broken invariant\n");
      });
    });

    test("a node keeps serving after its log pipe closes, and still stops gracefully", async () => {
      await withTemporaryDirectory(async (cwd) => {
        const { command, args, env } = paxlockCommand(["serve", "--port", "0"], {}, cwd);
        const child = spawn(command, args, { cwd, env, stdio: ["ignore", "pipe", "pipe"] });
        try {
          let stdout = "";
          child.stdout.on("data", (chunk) => (stdout += String(chunk)));
          await until(
            "the node is ready",
            () => stdout.includes('"ready"') && stdout.endsWith("\n"),
          );
          const port = Number(/"port":(\d+)/.exec(stdout)?.[1]);
          child.stdout.destroy();
          child.stderr.destroy();
          const client = await RespClient.connect({ port });
          assert.is(await client.call("PING"), "PONG");
          client.close();
          const closed = once(child, "close");

          child.kill("SIGTERM");

          assert.equal(await closed, [0, null]);
        } finally {
          child.kill("SIGKILL");
        }
      });
    });
  },
  { timeoutMs: 60_000 },
);

suite(
  "cli/serve on a terminal",
  (test) => {
    test("the node stops gracefully when its terminal is closed", async () => {
      await withTemporaryDirectory(async (cwd) => {
        const args = ["serve", "--port", "0", "--dir", "data"];
        const terminal = startOnTerminal(paxlockCommand(args, {}, cwd), "2> complaints");
        await terminal.until(() => (terminal.stdout.includes("is ready") ? true : null));
        const owner = readFileSync(join(cwd, "data", OWNER_FILE), "utf8");
        const pid = Number(/"pid":(\d+)/.exec(owner)?.[1]);

        await terminal.end("SIGKILL");

        await until("the process is gone", () => !existsSync(`/proc/${pid}`));
        assert.not.ok(existsSync(join(cwd, "data", OWNER_FILE)));
        assert.is(readFileSync(join(cwd, "complaints"), "utf8"), "");
      });
    });
  },
  { timeoutMs: 60_000, needs: "script" },
);

suite(
  "cli/serve refuses to start",
  (test) => {
    test("a port in use prevents startup, and no directory is left behind", async () => {
      await withTemporaryDirectory(async (cwd) => {
        const other = createServer().listen(0, "127.0.0.1");
        await once(other, "listening");
        const { port } = other.address() as AddressInfo;

        const end = await refused(["--port", String(port)], cwd);
        other.close();

        assert.match(end, `127.0.0.1:${port} is in use `);
        assert.match(end, "--port");
        assert.equal(await contents(cwd), []);
      });
    });

    test("a bind address of another machine prevents startup", async () => {
      await withTemporaryDirectory(async (cwd) => {
        const end = await refused(["--port", "0", "--bind", "192.0.2.1"], cwd);

        assert.match(end, "192.0.2.1 is not an address of this machine");
        // As in Redis, the minus sign makes an address optional, but at least one address must be available.
        const none = await refused(["--port", "0", "--bind=-192.0.2.1"], cwd);
        assert.match(none, "192.0.2.1 is not an address of this machine");
        assert.equal(await contents(cwd), []);
      });
    });

    test("a directory that cannot be created or written prevents startup", async () => {
      await withTemporaryDirectory(async (cwd) => {
        const file = join(cwd, "file");
        writeFileSync(file, "mine");
        // Permissions do not restrict root, so use paths that fail for every user: a file, a path inside a
        // file, and a path under /proc, where mkdir returns "no such file" although the parent exists.
        for (const folder of [file, join(file, "data"), "/proc/paxlock-data"]) {
          const end = await refused(["--port", "0", "--dir", folder], cwd);
          assert.match(end, folder);
          assert.match(end, "--dir");
        }
        assert.is(readFileSync(file, "utf8"), "mine");
        assert.equal(await contents(cwd), ["file: mine"]);
      });
    });

    test("a directory with unrelated files prevents startup", async () => {
      await withTemporaryDirectory(async (cwd) => {
        mkdirSync(join(cwd, "data"));
        writeFileSync(join(cwd, "data", "thesis.txt"), "mine");

        const end = await refused(["--port", "0", "--dir", "data"], cwd);

        assert.match(end, `${join(cwd, "data")} is not a Paxlock data directory`);
        assert.match(end, "thesis.txt");
        assert.equal(await contents(cwd), ["data/thesis.txt: mine"]);
      });
    });

    test("a directory with another cluster ID, node ID or group count prevents startup", async () => {
      await withTemporaryDirectory(async (cwd) => {
        const directory = join(cwd, "data");
        const own = ["--cluster-id", "blue", "--node-id", "2", "--groups", "3"];
        await Paxlock.start({ directory, args: own }, cwd).then(async (paxlock) => paxlock.stop());
        const before = await contents(cwd);

        const cases: [string[], RegExp][] = [
          [["--cluster-id", "red"], /belongs to cluster blue, not red; .*--dir/],
          [["--node-id", "1"], /belongs to node 2, not 1; .*--dir/],
          [["--groups", "8"], /was created with 3 groups, not 8; .*--groups 3 .*--dir/],
        ];
        for (const [args, expected] of cases) {
          assert.match(await refused(["--port", "0", "--dir", "data", ...args], cwd), expected);
          assert.equal(await contents(cwd), before, args.join(" "));
        }
        // Settings that were fixed when the data directory was created need not be repeated.
        const again = await Paxlock.start({ directory }, cwd);
        assert.is(again.log.find(({ msg }) => msg === "ready")?.["groups"], 3);
        await again.stop();
      });
    });

    test("a directory in a newer format prevents startup", async () => {
      await withTemporaryDirectory(async (cwd) => {
        const directory = join(cwd, "data");
        await Paxlock.start({ directory }, cwd).then(async (paxlock) => paxlock.stop());
        makeNewer(directory);
        const before = await contents(cwd);

        const end = await refused(["--port", "0", "--dir", "data"], cwd);

        assert.match(end, `has format ${FOLDER_FORMAT + 1}, `);
        assert.match(end, "use the newer version");
        assert.equal(await contents(cwd), before);
      });
    });

    test("a directory in use prevents startup, and its node keeps running", async () => {
      await withPaxlock({}, async (paxlock) => {
        const end = await refused(
          ["--port", "0", "--dir", paxlock.directory],
          dirname(paxlock.directory),
        );

        assert.match(end, new RegExp(`is in use by process ${paxlock.pid}; .*--dir`));
        const client = await paxlock.client();
        assert.is(await client.call("SET", "lock", "me", "NX"), "OK");
      });
    });
  },
  { timeoutMs: 60_000 },
);

/** Runs a node that must fail to start, and returns its one-line error. */
async function refused(args: readonly string[], cwd: string): Promise<string> {
  const { code, stdout, stderr } = await runPaxlock(["serve", ...args], { cwd });
  assert.is(code, 1, `${stdout}${stderr}`);
  assert.match(stderr, /^paxlock: [^\n]+\n$/);
  assert.is(stdout, "");
  return stderr;
}

/** Marks the data directory with the next storage format version. */
function makeNewer(directory: string): void {
  const state = StateFile.open(join(directory, DATA_FILE));
  state.append((transaction) => {
    transaction.value(META_ROW, Uint8Array.of(FOLDER_FORMAT + 1, 1, 2, 3));
  });
  state.close();
}

/**
 * Lists every file under a directory with its content, or a digest of a long one, to check that nothing was
 * modified. The numbered owner record is excluded, because merely opening the directory changes it.
 */
async function contents(folder: string): Promise<string[]> {
  const names = await readdir(folder, { recursive: true });
  return names
    .sort()
    .filter((name) => !/owner-\d+\.json$/.test(name) && statSync(join(folder, name)).isFile())
    .map((name) => {
      const bytes = readFileSync(join(folder, name));
      const digest = createHash("sha256").update(bytes).digest("hex");
      return `${name}: ${bytes.length <= 64 ? bytes.toString("latin1") : digest}`;
    });
}

/** Signals a node whose graceful shutdown has to wait, then signals it again before the shutdown completes. */
async function endedByTwoSignals(signal: "SIGTERM" | "SIGINT"): Promise<Exit> {
  for (let attempt = 1; ; attempt += 1) {
    const ended = await withPaxlock({}, async (paxlock) =>
      withClientThatDoesNotRead(paxlock.port, async () => {
        paxlock.signal(signal);
        await until("the node is stopping", () =>
          paxlock.log.some(({ msg }) => msg === "stopping"),
        );
        return paxlock.kill(signal);
      }),
    );
    // On a busy machine the graceful shutdown may complete before the second signal arrives.
    if (ended.code !== 0 || attempt === 5) return ended;
  }
}

/** Leaves unread replies in the node, to delay its graceful shutdown. */
async function withClientThatDoesNotRead<T>(port: number, body: () => Promise<T>): Promise<T> {
  const client = await RespClient.connect({ port });
  const watcher = await RespClient.connect({ port });
  try {
    assert.is(await client.call("SET", "big", "x".repeat(500_000)), "OK");
    const id = String(await client.call("CLIENT", "ID"));
    client.pause();
    await client.send("GET big\r\n".repeat(60));
    // Wait until the socket buffers are full: the node keeps serving other requests, but has stopped executing
    // this client's.
    let [taken, looks] = [2, 0];
    const endMs = performance.now() + 20_000;
    while (looks < 20 && performance.now() < endMs) {
      const list = String(await watcher.call("CLIENT", "LIST", "ID", id));
      const now = Number(/ tot-cmds=(\d+)/.exec(list)?.[1]);
      looks = now > 2 && now === taken ? looks + 1 : 0;
      taken = now;
      await sleep(10);
    }
    assert.ok(taken > 2 && taken < 62, `${taken} requests were taken up`);
    watcher.close();
    return await body();
  } finally {
    client.close();
    watcher.close();
  }
}
