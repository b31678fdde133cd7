/** Tests the lab itself: a cut blocks traffic in one direction only, and clock shifts take effect. */
import { appendFileSync, mkdirSync, statfsSync } from "node:fs";
import { createConnection } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { until } from "../libraries/support.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { address, Lab, type Cut } from "./lab.ts";
import { fakeClock, shiftClock } from "./shifted-clock.ts";

/** A server that sends, every 20 ms, the number of bytes that it has received so far. */
const ECHO = `
require("net").createServer((socket) => {
  let heard = 0;
  socket.on("data", (bytes) => (heard += bytes.length)).on("error", () => {});
  const timer = setInterval(() => socket.write(heard + ";"), 20);
  socket.on("close", () => clearInterval(timer));
}).listen(7000, () => console.log("listening"));`;

/** Long enough that its packet cannot be mistaken for a bare acknowledgement. */
const WORD = "x".repeat(100);
const HEARD = "100;";

/** The host number of the test process in the lab's network. */
const HERE = 254;

async function withLab(body: (lab: Lab) => Promise<void>): Promise<void> {
  const lab = await Lab.create();
  try {
    await body(lab);
  } finally {
    await lab.destroy();
  }
}

async function withProcess(
  program: ConstructorParameters<typeof ManagedProcess>[0],
  body: (process: ManagedProcess) => Promise<void>,
): Promise<void> {
  const process = new ManagedProcess(program);
  try {
    await body(process);
  } finally {
    await process.end("SIGKILL");
  }
}

suite(
  "chaos/lab",
  (test) => {
    const cases: [Cut, string][] = [
      ["all", "without acknowledgements, so that little more is said either"],
      ["messages", "and the other direction goes on"],
    ];
    for (const [cut, what] of cases) {
      test(`a cut (${cut}) blocks data until it is repaired, ${what}`, () =>
        withLab(async (lab) => {
          await lab.plug(1);
          const echo = { command: process.execPath, args: ["-e", ECHO] };
          await withProcess(lab.inside(1, echo), async (server) => {
            await server.until(() => (server.stdout.includes("listening") ? true : null));
            const socket = createConnection({ host: address(1), port: 7000 });
            let said = "";
            socket.setEncoding("utf8").on("data", (text: string) => (said += text));
            await until("the first message arrives", () => said.includes("0;"));

            await lab.cut(HERE, 1, cut);
            socket.write(WORD);
            const before = said.length;
            await sleep(400);
            if (cut === "messages")
              await until("more messages arrive", () => said.length > before + 20);
            assert.not.match(said, HEARD);

            assert.ok((await lab.mend(HERE, 1, cut)) > 0, "nothing was dropped");
            await until("the link works again", () => said.includes(HEARD));
            socket.destroy();
          });
        }));
    }

    test("shifting a process's wall clock does not shift its monotonic clock", () =>
      withTemporaryDirectory(async (directory) => {
        const shift = join(directory, "shift");
        shiftClock(shift, 0);
        const code = `setInterval(() => console.log(Date.now(), performance.now()), 50)`;
        const env = { ...process.env, ...fakeClock(shift) };
        const program = { command: process.execPath, args: ["-e", code], env };
        await withProcess(program, async (clock) => {
          const latest = (): [number, number] => {
            const [wall, steady] = (clock.stdout.trimEnd().split("\n").at(-1) ?? "").split(" ");
            return [Number(wall), Number(steady)];
          };
          await clock.until(() => (clock.stdout.length > 0 ? true : null));
          const startedMs = performance.now();
          const [, steadyBefore] = latest();

          shiftClock(shift, -7200);
          await until("the clock has jumped back", () => latest()[0] < Date.now() - 7_000_000);
          const passedMs = performance.now() - startedMs;
          const [, steady] = latest();

          // The tolerance allows for a stall of either process, and is far below the wall clock's jump of hours.
          const jumpMs = Math.abs(steady - steadyBefore - passedMs);
          assert.ok(jumpMs < 600_000, `the steady clock jumped by ${jumpMs} ms`);
        });
      }));

    test("a full test disk fails writes with ENOSPC", () =>
      withLab((lab) =>
        withTemporaryDirectory(async (directory) => {
          const disk = join(directory, "disk");
          mkdirSync(disk);
          await lab.mountDisk(disk, 1_048_576);
          const fill = (): void => {
            for (;;) appendFileSync(join(disk, "file"), new Uint8Array(65_536));
          };

          assert.throws(fill, /ENOSPC/);
          assert.is(statfsSync(disk).bavail, 0);
          await lab.unmountDisk(disk);
        }),
      ));
  },
  { timeoutMs: 60_000 },
);
