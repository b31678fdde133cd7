/** The memory of `paxlock assess` for a log that fills each of its tables. `ASSESS_LINES` lengthens it. */
// runner: release (replays millions of lines)
import { spawn } from "node:child_process";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import * as assert from "uvu/assert";
import type { Report } from "../../../src/cli/assess/report.ts";
import { printed } from "../../sdk/printed.ts";
import { paxlockCommand } from "../../support/paxlock-process.ts";
import { suite } from "../../support/suite.ts";
import { line, SCRIPT } from "./log-lines.ts";

const LINES = Number(process.env["ASSESS_LINES"] ?? 3_000_000);
const LINES_PER_ROUND = 10;

const REPORT_MEMORY = `data:text/javascript,process.on("exit", () => console.error("kB", process.resourceUsage().maxRSS))`;

/** Each round has a new connection, a new lock pattern, a new cache key and a key that stays for a day. */
function round(id: number): string {
  const word = String(id).replaceAll(/\d/g, (digit) => String.fromCharCode(103 + Number(digit)));
  const web = `0 10.1.${id % 200}.${id % 251}:${1_024 + (id % 60_000)}`;
  const worker = `0 10.0.0.1:${1_024 + (id % 50)}`;
  return [
    line(id, web, `GET page:${word}`),
    line(id, web, `SET page:${word} ${"x".repeat(200)} EX 600`),
    line(id, web, `SET once:${id} 1 NX EX 86400`),
    line(id, worker, `SET user:${word} ${id} NX PX 30000`),
    line(id, worker, `${SCRIPT} user:${word} ${id}`, `get user:${word}`, `del user:${word}`),
    line(id, worker, `SET order:${id} ${id} NX PX 30000`),
    line(id, worker, `DEL order:${id}`),
    line(id, "0 10.0.0.2:1024", `LPUSH jobs ${id}`),
  ].join("");
}

function* log(rounds: number): Iterable<string> {
  const cron = "0 10.0.0.3:1024";
  yield line(0, cron, `SET nightly me NX PX ${rounds - 1_000}`);
  for (let first = 0; first < rounds; first += 100)
    yield Array.from({ length: 100 }, (_, offset) => round(first + offset)).join("");
  yield line(rounds, cron, `${SCRIPT} nightly me`, "get nightly");
}

/** Each of Redis's 10,000 connections uses each of 200 patterns. */
function* wideLog(): Iterable<string> {
  for (let pattern = 0; pattern < 200; pattern += 1) {
    const name = String.fromCharCode(103 + (pattern % 20), 103 + Math.floor(pattern / 20));
    yield Array.from({ length: 10_000 }, (_, id) =>
      line(pattern, `0 10.0.0.${id % 250}:${30_000 + id}`, `SET ${name}:1 ${id} NX PX 30000`),
    ).join("");
  }
}

/** Fails if the command needs more memory than the manual states. */
async function assessed(lines: Iterable<string>): Promise<Report> {
  const [limitMb] = printed("migrating-from-redis.md", /(?<=less than )\d+(?= MB)/g);
  const { command, args, env } = paxlockCommand(["assess", "-", "--json"]);
  const child = spawn(command, ["--import", REPORT_MEMORY, ...args], { env });
  const [stdout, stderr] = await Promise.all([
    text(child.stdout),
    text(child.stderr),
    pipeline(Readable.from(lines), child.stdin),
  ]);
  const usedMb = Math.round(Number(/kB (\d+)/.exec(stderr)?.[1]) / 1_024);
  const report = JSON.parse(stdout) as Report;
  console.log(`${report.commands} lines: ${usedMb} MB`);
  assert.ok(usedMb < Number(limitMb), `${usedMb} MB`);
  return report;
}

suite(
  "migration/memory",
  (test) => {
    test("a long log stays within the manual's memory, and its rare overrun is still found", async () => {
      const rounds = LINES / LINES_PER_ROUND;
      const { commands, patterns, clients, caveats } = await assessed(log(rounds));
      assert.is(commands, LINES + 3);
      assert.equal(
        patterns.filter(({ late }) => late > 0).map(({ pattern }) => pattern),
        ["nightly"],
      );
      assert.is(patterns.find(({ pattern }) => pattern === "order:*")?.released, rounds);
      assert.is(
        clients.reduce((sum, { connections }) => sum + connections, 0),
        rounds + 53,
      );
      assert.match(caveats.join(), "keys were forgotten");
    });

    test("many connections that use many patterns stay within it too", async () => {
      const { clients } = await assessed(wideLog());
      assert.equal([...new Set(clients.map(({ connections }) => connections))], [40]);
    });
  },
  { timeoutMs: 1_200_000 },
);
