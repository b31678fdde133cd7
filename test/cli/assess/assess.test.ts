/** What `paxlock assess` concludes from recorded and generated MONITOR logs. */
import { readFileSync } from "node:fs";
import * as assert from "uvu/assert";
import { Assessment } from "../../../src/cli/assess/assessment.ts";
import { LagMeter } from "../../../src/cli/assess/lag.ts";
import { reportText } from "../../../src/cli/assess/report-text.ts";
import type { Report } from "../../../src/cli/assess/report.ts";
import { reportOf } from "../../../src/cli/assess/report.ts";
import { selects } from "../../../src/cli/import/selection.ts";
import { LockKeys } from "../../../src/cli/migrate/lock-keys.ts";
import { toBytes } from "../../../src/config/values.ts";
import { splitPatterns } from "../../../src/machine/keyspace/pattern-list.ts";
import { printed } from "../../sdk/printed.ts";
import { suite } from "../../support/suite.ts";
import { assertTraffic } from "./expected-traffic.ts";
import { line, SCRIPT } from "./log-lines.ts";

const RECORDED = readFileSync(new URL("traffic.log", import.meta.url), "latin1");

const [A, B] = ["0 10.0.0.1:1000", "0 10.0.0.2:1000"];

function assessed(log: string | readonly string[], chunkBytes = 65_536): Report {
  const assessment = new Assessment();
  const bytes = Buffer.from(typeof log === "string" ? log : log.join(""), "latin1");
  for (let at = 0; at < bytes.length; at += chunkBytes)
    assessment.log.write(bytes.subarray(at, at + chunkBytes));
  assessment.log.end();
  return reportOf(assessment, null, []);
}

function take(ms: number, from: string, key: string, owner = "me", leaseMs = 1_000): string {
  return line(ms, from, `SET ${key} ${owner} NX PX ${leaseMs}`);
}

/** `isHeld` is what Redis has found. */
function release(ms: number, from: string, key: string, owner = "me", isHeld = true): string {
  return line(
    ms,
    from,
    `${SCRIPT} ${key} ${owner}`,
    `get ${key}`,
    ...(isHeld ? [`del ${key}`] : []),
  );
}

/** Takes and releases a lock. */
function hold(ms: number, from: string, key: string): string {
  return take(ms, from, key) + line(ms, from, `DEL ${key}`);
}

/** Several commands of one connection, separated by commas. */
function steps(ms: number, from: string, commands: string): string {
  return commands
    .split(", ")
    .map((command) => line(ms, from, command))
    .join("");
}

/** An unsure pattern has a question mark. */
function locks({ patterns, unsure }: Report): string[] {
  return [...patterns, ...unsure].map(
    (row) => `${row.pattern}${"reason" in row ? "?" : ""} ${row.grants} ${row.late}`,
  );
}

function kinds({ clients }: Report): string[] {
  return clients.map(({ name, kind, connections }) => `${name} ${kind} ${connections}`);
}

suite("migration/assess", (test) => {
  test("recorded traffic gives every lock, the short lease and the mixed client, and no value", () => {
    const report = assessed(RECORDED);
    assertTraffic(report);
    const output = reportText(report) + JSON.stringify(report);
    assert.match(RECORDED, "s3cret");
    assert.not.match(output, /s3cret|[\da-f]{8}-|[\da-f]{16}/);
  });

  test("the manual's excerpt is a part of the report on recorded traffic", () => {
    const [excerpt = ""] = printed("migrating-from-redis.md", /(?<=\$ paxlock assess .*\n)[^`]*/g);
    const shape = (text: string): string => text.replaceAll(/[\d.]+/g, "0").replaceAll(/ +/g, " ");
    const report = shape(reportText(assessed(RECORDED))).split("\n");
    const lines = excerpt.split("\n").filter((text) => text !== "...");
    assert.equal(
      lines.filter((text) => !report.includes(shape(text))),
      [],
    );
  });

  test("the way in which a log was saved or is split makes no difference", () => {
    const expected = assessed(RECORDED);
    for (const variant of [
      RECORDED.replaceAll("\n", "\r\n"),
      `\xEF\xBB\xBF${RECORDED}`,
      `\xEF\xBB\xBF${RECORDED.replace("OK\n", "")}`,
      RECORDED.replaceAll(/(.+)\n/g, "+$1\r\n"),
      RECORDED.replaceAll(/^/gm, "  "),
      `${RECORDED}\n\n${take(0, A, "job").slice(0, -14)}`,
    ])
      assert.equal(assessed(variant), expected);
    assert.equal(assessed(RECORDED, 7), expected);
  });

  test("other lines are counted and not quoted", () => {
    const report = assessed([
      "OK\n",
      hold(0, A, "job"),
      "s3cret\n",
      '1.000000 [0 a:1] "SET" "s3cret\n',
    ]);
    assert.equal(locks(report), ["job 1 0"]);
    assert.match(reportText(report), "skipped: 2, from line 4 on");
    assert.not.match(reportText(report), "s3cret");
  });

  test("a hold has outlived its lease if its owner returns, but not if it crashes or Redis lacks the script", () => {
    const report = assessed([
      ...["late", "crashed", "noscript"].map((key) => take(0, A, key)),
      take(1_500, B, "late", "you"),
      release(1_600, A, "late", "me", false),
      line(1_600, A, `${SCRIPT} noscript me`),
      release(1_700, B, "late", "you"),
    ]);
    assert.equal(locks(report), ["late 2 1", "crashed? 1 0", "noscript? 1 0"]);
  });

  test("Redisson's isHeldByCurrentThread after the lease is an overrun, and a refused attempt is none", () => {
    const lock = (ms: number, key: string, owner: string, ...calls: string[]): string =>
      line(ms, A, `${SCRIPT} ${key} 1000 ${owner}`, `exists ${key}`, ...calls);
    const grant = (ms: number, key: string, owner: string): string =>
      lock(ms, key, owner, `hincrby ${key} ${owner} 1`, `pexpire ${key} 1000`);
    const [row, ...others] = assessed([
      grant(0, "job:1", "me"),
      grant(0, "job:2", "me"),
      grant(1_500, "job:2", "you"),
      lock(1_600, "job:2", "me", "hexists job:2 me", "pttl job:2"),
      line(1_700, A, "HEXISTS job:1 me"),
    ]).patterns;
    assert.equal([row?.grants, row?.refused, row?.late, others], [3, 1, 1, []]);
  });

  test("a lock from before the start causes no false overrun, and its owner does not count as a cache", () => {
    const report = assessed([
      // Redis refuses the first attempt, and the replay the second.
      take(0, A, "job"),
      release(700, B, "old:1", "you"),
      take(800, A, "job"),
      release(1_200, A, "job"),
      line(1_300, B, `${SCRIPT} leader you 1000`, "get leader", "pexpire leader 1000"),
    ]);
    assert.equal(locks(report), ["job 1 0", "old:* 0 0", "leader 0 0"]);
    assert.equal(kinds(report), ["10.0.0.1 locks-only 1", "10.0.0.2 locks-only 1"]);
  });

  test("caches, rate limiters and queues are no locks", () => {
    const report = assessed(
      [0, 10, 5_000].flatMap((ms) => [
        line(ms, A, "SET page:1 text EX 1"),
        line(ms, A, `SET page:2 ${"x".repeat(300)} NX EX 1`),
        line(ms, A, "DEL page:1 page:2"),
        line(ms, A, "SET hits:1 0 NX EX 1") + line(ms, A, "INCR hits:1"),
        line(ms, A, "HINCRBY visits:1 home 1") + line(ms, A, "EXPIRE visits:1 1"),
        line(ms, A, `${SCRIPT} added:1 text 1`, "exists added:1", "setex added:1 1 text"),
        line(ms, A, `${SCRIPT} session:1 60`, "get session:1", "expire session:1 60"),
        line(ms, A, `${SCRIPT} bucket:1 5 1`, "get bucket:1", `setex bucket:1 1 ${ms}`),
        line(
          ms,
          A,
          `${SCRIPT} window:1 5`,
          "zremrangebyscore window:1 0 5",
          "zcard window:1",
          `zadd window:1 ${ms} ${ms}`,
          "pexpire window:1 900",
        ),
        line(
          ms,
          A,
          `${SCRIPT} bull:q:1:lock me`,
          "get bull:q:1:lock",
          "set bull:q:1:lock me PX 900",
          "srem bull:q:stalled 1",
        ),
        take(ms, A, "unacked_mutex") + release(ms, A, "unacked_mutex"),
      ]),
    );
    assert.equal(
      [locks(report), kinds(report), report.tenant],
      [[], ["10.0.0.1 no-locks 1"], null],
    );
  });

  test("a transaction, SETNX with EXPIRE, and a plain DEL make a lock", () => {
    const commands = [
      "WATCH job",
      "GET job",
      "MULTI",
      "SETNX job 1",
      "EXPIRE job 30",
      "EXEC",
      "DEL job",
    ];
    const report = assessed(commands.map((command, ms) => line(ms, A, command)));
    assert.equal(
      report.patterns.map(({ leaseMs, released }) => [leaseMs, released]),
      [[30_000, 1]],
    );
    assert.equal(kinds(report), ["10.0.0.1 locks-only 1"]);
  });

  test("a plain DEL after the lease is an overrun", () => {
    const report = assessed([take(0, A, "job"), line(1_500, A, "DEL job")]);
    assert.equal([locks(report), kinds(report)], [["job 1 1"], ["10.0.0.1 locks-only 1"]]);
  });

  test("a holder that compares with GET has outlived its lease if it reads after it, and a rival has not", () => {
    for (const [watch, remove] of [
      ["", "DEL"],
      ["WATCH job, ", "MULTI, DEL"],
    ]) {
      const check = `${watch}GET job`;
      const log = (...between: string[]): Report =>
        assessed([
          take(0, A, "job"),
          ...between,
          take(1_600, B, "job", "you") + steps(1_700, B, `${check}, ${remove} job, EXEC`),
        ]);
      assert.equal(locks(log(steps(1_500, A, `${check}, ${check}, UNWATCH`))), ["job 2 1"]);
      assert.equal(locks(log(steps(1_500, A, `${check}, ${remove} job, EXEC`))), ["job 2 1"]);
      assert.equal(locks(log(steps(1_500, B, `${check}, UNWATCH`))), ["job 2 0"]);
      assert.equal(locks(log(line(9, B, "DEL job"), steps(1_500, A, check))), ["job 2 0"]);
    }
  });

  test("a read before a release script counts one overrun, whether or not the script follows", () => {
    for (const late of ["", release(1_500, A, "job", "me", false)]) {
      const report = assessed([
        take(0, A, "job") + line(1_500, A, "GET job") + late,
        take(1_600, B, "job", "you") + line(1_700, B, "GET job") + release(1_700, B, "job", "you"),
      ]);
      assert.equal(locks(report), ["job 2 1"]);
    }
  });

  test("a key that is taken with WATCH is a lock, a count above 1 is unsure, and an optimistic update is neither", () => {
    const change = (key: string, command: string): string =>
      steps(0, A, `WATCH ${key}, GET ${key}, MULTI, ${command}, EXEC`);
    const report = assessed([
      change("job", "SET job me PX 900") + change("job", "DEL job"),
      take(0, A, "slots", "0"),
      take(0, A, "mutex", "1") + change("mutex", "SET mutex 0 PX 900"),
      ...[1, 2, 1].map((count) => change("slots", `SET slots ${count} PX 900`)),
      ...["a", "b", "c"].map((text) => change("cart", `SET cart ${text} PX 900`)),
    ]);
    assert.equal(
      locks(report).map((text) => text.split(" ")[0]),
      ["job", "mutex", "slots?"],
    );
  });

  test("a cache that is filled with SET NX is never a certain lock, and a one-time code is none", () => {
    const report = assessed([
      steps(0, A, "GET page, SET page a NX EX 9, GET page"),
      steps(0, B, "SET page b NX EX 9, GET page, DEL page"),
      steps(0, A, "SET code 1 NX EX 9, SET code 2 NX EX 9, GETDEL code"),
      line(0, A, "SETEX pin 9 1") + release(0, A, "pin", "1"),
    ]);
    assert.equal(locks(report), ["page? 1 0"]);
    assert.match(reportText(report), /page: .*cache.*move only if.*--unsure page /s);
  });

  test("Redisson's semaphore and a read lock that is still held are locks, and its map is none", () => {
    const reader = "45983120-c9bf-4135-8767-51679485dce8:1";
    const two = SCRIPT.replace(/1$/, "2");
    const lease = `{doc}:${reader}:rwlock_timeout`;
    const report = assessed([
      line(0, A, `${SCRIPT} exports 1`, "get exports", "decrby exports 1"),
      line(1, A, `${two} exports redisson_sc:{exports} 1`, "incrby exports 1"),
      line(
        2,
        A,
        `${two} doc ${lease} 900 ${reader}`,
        ...["hget doc mode", "hset doc mode read", `hset doc ${reader} 1`],
        ...[`set ${lease}:1 1`, `pexpire ${lease}:1 900`, "pexpire doc 900"],
      ),
      line(3, B, `${two} map redisson__timeout__set:{map} a`, "hget map a", "hdel map a"),
    ]);
    assert.equal(report.imports[0]?.match, ["doc", "exports"]);
    assert.equal(kinds(report), ["10.0.0.1 locks-only 1", "10.0.0.2 no-locks 1"]);
  });

  test("the report names shared locks, and its import selects every lock, whatever its name", () => {
    const keys = [
      "a,b:1",
      "c;d",
      "-e",
      "f{",
      "g}",
      "h*[i]",
      "caf\xc3\xa9",
      "j\xff",
      "k\x07",
      "l'm",
    ];
    const report = assessed([...keys.map((key) => hold(0, A, key)), hold(0, B, "a,b:2")]);
    assert.match(reportText(report), "same tenant:\n  a,b:*: 10.0.0.1, 10.0.0.2\n\n");
    const patterns = splitPatterns(toBytes(report.imports[0]?.match.join() ?? ""));
    assert.equal(
      [patterns.length, keys.filter((key) => !selects(patterns, key)), selects(patterns, "hxi")],
      [keys.length, [], false],
    );
  });

  test("names without numbers are folded, and keep their clients", () => {
    const words = [..."ghijklmnopqrstuvwxyz"].flatMap((letter) => [`${letter}ann`, `${letter}bob`]);
    const keys = words.flatMap((word) => [`mail:${word}@example.com`, `post:${word}`]);
    const report = assessed(keys.map((key, ms) => take(ms, A, key) + release(ms, A, key)));
    assert.equal(
      [locks(report).sort(), kinds(report)],
      [["mail:* 40 0", "post:* 40 0"], ["10.0.0.1 locks-only 1"]],
    );
  });

  test("databases stay apart, whatever their numbers, and FLUSHDB empties one", () => {
    const [one, other] = ["3 10.0.0.1:1000", "200 10.0.0.1:1001"];
    const round = (ms: number): string => take(ms, one, "job") + take(ms, other, "job");
    const { unsure: patterns } = assessed([round(0), line(1, one, "FLUSHDB"), round(2)]);
    assert.equal(
      patterns.map(({ db, grants, refused }) => [db, grants, refused]),
      [
        [3, 2, 0],
        [200, 1, 1],
      ],
    );
  });

  test("a pool is mixed if one connection caches, and names tell the programs of a host apart", () => {
    const from = (port: number): string => `0 [2001:db8::1]:${port}`;
    const report = assessed([
      hold(0, from(1), "job:1") + take(0, from(2), "job:2") + line(0, from(2), "GET job:2:result"),
      line(0, from(3), "HELLO 3 AUTH setname s3cret SETNAME cron") + take(0, from(3), "job:3"),
      line(0, from(4), "HELLO 3 AUTH setname s3cret") + line(0, from(4), "PING"),
      line(0, "0 unix:/run/redis.sock", "CLIENT SETNAME one") +
        take(0, "0 unix:/run/redis.sock", "job:4"),
    ]);
    assert.equal(kinds(report), [
      "[2001:db8::1] mixed 2",
      "cron locks-only 1",
      "unix:/run/redis.sock locks-only 1",
    ]);
    assert.not.match(JSON.stringify(report), "s3cret");
  });

  test("a script that writes data under a lock makes its client mixed, but a fencing counter does not", () => {
    const report = assessed([
      hold(0, A, "job:1") + line(1, A, `${SCRIPT} job:1 me`, "get job:1", "hset result a b"),
      line(2, B, `${SCRIPT} job:2 me`, "set job:2 me NX PX 900", "incr token"),
    ]);
    assert.equal(kinds(report), ["10.0.0.1 mixed 1", "10.0.0.2 locks-only 1"]);
    assert.equal(report.imports[0]?.unsure, ["token"]);
  });

  test("commands that Paxlock lacks are named without their arguments, also in scripts", () => {
    const report = assessed([
      hold(0, A, "job") + line(0, A, "PFADD s3cret 1"),
      line(0, B, `${SCRIPT} events`, "xadd events * a s3cret") +
        line(0, B, "XADD events * a s3cret"),
    ]);
    assert.equal(report.missingCommands, [
      { name: "XADD", calls: 2 },
      { name: "PFADD", calls: 1 },
    ]);
    assert.equal(kinds(report), ["10.0.0.1 mixed 1", "10.0.0.2 no-locks 1"]);
  });

  test("names are decoded, and what a terminal could interpret is escaped", () => {
    const keys = [
      String.raw`a:\x1b]\a\r\n`,
      String.raw`b:\xff\"`,
      String.raw`caf\xc3\xa9:\xe2\x80\xae:\xc2\x9b`,
    ];
    const report = assessed([
      line(0, A, String.raw`CLIENT SETNAME \x1bc`),
      ...keys.map((key) => hold(0, A, key)),
    ]);
    assert.equal(
      report.patterns.map(({ pattern }) => pattern),
      [
        String.raw`a:\x1b\]\x07\x0d\x0a`,
        String.raw`b:\xff"`,
        String.raw`café:\xe2\x80\xae:\xc2\x9b`,
      ],
    );
    assert.not.match(reportText(report).replaceAll("\n", ""), /\p{C}/u);
  });

  test("a huge value and a step of Redis's clock disturb nothing", () => {
    const huge = line(9_000, B, `SET page ${String.raw`\"`.repeat(1_000_000)}`);
    const report = assessed([
      take(9_000, A, "job"),
      huge,
      line(0, A, "PING"),
      release(300, A, "job"),
    ]);
    assert.equal(
      [report.patterns[0]?.holdP99Ms, report.commands, report.caveats.length],
      [300, 6, 3],
    );
    assert.equal(kinds(report), ["10.0.0.1 locks-only 1", "10.0.0.2 no-locks 1"]);
  });

  test("timestamps that step back end no lease early", () => {
    const lines = Array.from({ length: 1_000 }, (_, index) => line(7 * index, B, "GET page"));
    lines.splice(600, 0, line(4_200, A, "DEL job"));
    lines.splice(550, 0, take(3_850, A, "job", "me", 400));
    const variants = {
      dragonfly: (text: string) => text.replace(/\.(\d+)/, (_, micros) => `.${Number(micros)}6`),
      unordered: (text: string, index: number) =>
        index % 2 === 1 && text.includes("page") ? text.replace(/\.\d+/, ".000000") : text,
      twoServers: (text: string, index: number) =>
        index % 2 === 1 && text.includes("page") ? text.replace(/^17/, "16") : text,
    };
    for (const [name, change] of Object.entries(variants)) {
      const report = assessed(lines.map(change));
      assert.equal([locks(report), Math.round(report.durationMs / 1e3)], [["job 1 0"], 7], name);
    }
  });

  test("the migration gets the prefix of each pattern, and is not offered without one", () => {
    const migration = (...names: string[]) =>
      assessed(
        names.flatMap((name, at) =>
          [1, 2, 3].flatMap((id) => {
            const [ms, key] = [1_000 * at + 100 * id, name.replace("#", String(id))];
            return [take(ms, A, key), release(ms + 1, A, key)];
          }),
        ),
      ).imports[0]?.migration;
    const { relay = "", command = "" } = migration("cart:#:lock", "lock:{#}") ?? {};
    assert.match(relay, /^--relay redis:\S+\/0$/);
    const patterns = splitPatterns(/--match '(.*)'$/.exec(command)?.[1] ?? "");
    assert.equal(new LockKeys(patterns).globs.slice(0, 2), ["cart:*", "lock:{*"], command);
    assert.is(migration("#:lock"), null);
  });

  test("the limits allow for keys that accumulate for longer than the log lasts", () => {
    const log = (leaseMs: number): string[] =>
      Array.from({ length: 101 }, (_, id) => take(100 * id, A, `once:${id}`, "1", leaseMs));
    assert.equal(assessed(log(1_000)).tenant?.commands, [
      "paxlock app create locks --agent-port 6300",
    ]);
    assert.match(
      assessed(log(86_400_000)).tenant?.commands[1] ?? "",
      /TENANT SET locks LOCKS 3500000 BYTES \d{9,10}$/,
    );
  });

  test("the reader is behind if a delay lasts, but not after a pause or with drifting clocks", () => {
    const meter = new LagMeter();
    for (let ms = 0; ms <= 86_400_000; ms += 60_000)
      assert.not.ok(meter.isBehind(5e11 + 0.9995 * ms, ms));
    const paused = new LagMeter();
    const lines = [
      [0, 0],
      [10, 5_000],
      [5_000, 5_100],
      [5_000, 7_200],
      [5_100, 7_800],
    ] as const;
    assert.equal(
      lines.map(([lineMs, nowMs]) => paused.isBehind(lineMs, nowMs)),
      [false, false, false, false, true],
    );
  });
});
