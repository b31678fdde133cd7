/** The hosts of the deployments benchmark delay packets, are isolated, and leave nothing behind. */
// runner: release
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import * as assert from "uvu/assert";
import { HOST_ADDRESSES, Hosts } from "../../bench/deployments/hosts.ts";
import { outputOf } from "../../bench/program-output.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

const ROUND_TRIP_MS = 20;
const BYTES = 3_000_000;

const node = (program: string) => ({ command: process.execPath, args: ["-e", program] });

async function withHosts(body: (hosts: Hosts) => Promise<void> | void): Promise<void> {
  await withTemporaryDirectory(async (directory) => {
    const created = await Hosts.create(directory, ROUND_TRIP_MS);
    if (typeof created === "string") throw new Error(created);
    await using hosts = created;
    await body(hosts);
  });
}

suite(
  "bench/hosts",
  (test) => {
    test("the kernel's own replies are delayed too", () =>
      withHosts(async (hosts) => {
        assert.ok((await hosts.probeMs()) >= ROUND_TRIP_MS);
      }));

    test("a large reply reaches another host, and the benchmark through a forwarded port", () =>
      withHosts(async (hosts) => {
        const port = await freePort();
        const serve = `require("http").createServer((_, reply) => reply.end("x".repeat(${BYTES}))).listen(${port}, () => console.log("ready"))`;
        const server = new ManagedProcess(hosts.on(3, node(serve)));
        try {
          await server.until(() => server.stdout.includes("ready"));
          const get = `fetch("http://${HOST_ADDRESSES[2]}:${port}").then((reply) => reply.text()).then((text) => console.log(String(text.length)))`;
          assert.is(Number(await outputOf(hosts.on(1, node(get)))), BYTES);
          await hosts.forward(3, port);
          assert.is((await (await fetch(`http://127.0.0.1:${port}`)).text()).length, BYTES);
        } finally {
          await server.end("SIGKILL");
        }
      }));

    test("a host has only the route to its peers, and nothing remains of it", async () => {
      const routes = (): string => readFileSync("/proc/net/route", "utf8");
      let namespace = "";
      await withHosts((hosts) => {
        const { command, args } = hosts.on(1, { command: "cat", args: ["/proc/net/route"] });
        const [, ...own] = execFileSync(command, args, { encoding: "utf8" }).trim().split("\n");
        // The fields are the device, the destination (10.77.0.0) and the gateway.
        assert.equal(
          own.map((line) => line.split("\t").slice(0, 3)),
          [["tun", "00004D0A", "00000000"]],
        );
        assert.not.match(routes(), /^tun\t/m);
        namespace = args[0]?.replace("--net=", "") ?? "";
        assert.ok(existsSync(namespace));
      });
      assert.not.ok(existsSync(namespace));
    });
  },
  { needs: ["root", "cc", "nsenter"] },
);
