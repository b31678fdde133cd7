/** `paxlock member` and address changes, with real processes. `docs/operations.md` covers the plain procedures. */
// runner: release
import { cpSync } from "node:fs";
import { basename, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { readStatus } from "../../../src/admin/status.ts";
import type { PaxlockCluster } from "../../support/paxlock-cluster.ts";
import { withPaxlockCluster } from "../../support/paxlock-cluster.ts";
import { Paxlock, runPaxlock, type PaxlockResult } from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import { suite } from "../../support/suite.ts";
import { answerOnTerminal } from "../../support/terminal.ts";

type Addresses = Readonly<Record<number, string>>;

/** A cluster whose nodes a test restarts with other options. */
class Site {
  readonly cluster: PaxlockCluster;
  readonly #scratch: string;
  readonly #common: readonly string[];
  readonly #started: Paxlock[] = [];

  constructor(cluster: PaxlockCluster, scratch: string, common: readonly string[]) {
    this.cluster = cluster;
    this.#scratch = scratch;
    this.#common = common;
  }

  get addresses(): Record<number, string> {
    return Object.fromEntries(this.cluster.ids.map((id) => [id, this.cluster.peerAddress(id)]));
  }

  async start(id: number, peers: Addresses, ...more: readonly string[]): Promise<Paxlock> {
    const args = [...identityOptions(id, peers), ...this.#common, ...more];
    const directory = this.cluster.directory(id);
    const node = await Paxlock.start({ args, directory }, this.#scratch);
    this.#started.push(node);
    return node;
  }

  async destroy(): Promise<void> {
    for (const node of this.#started) await node.destroy();
  }
}

function identityOptions(id: number, peers: Addresses): string[] {
  const list = Object.entries(peers).map((entry) => entry.join("="));
  return ["--node-id", String(id), "--peers", list.join()];
}

function withSite(args: readonly string[], body: (site: Site) => Promise<void>): Promise<void> {
  return withPaxlockCluster({ args }, async (cluster, scratch) => {
    const site = new Site(cluster, scratch, args);
    try {
      await body(site);
    } finally {
      await site.destroy();
    }
  });
}

async function freeAddress(): Promise<string> {
  return `127.0.0.1:${await freePort()}`;
}

async function member(at: Paxlock, words: string, code = 0): Promise<PaxlockResult> {
  const args = ["member", ...words.split(" "), "--port", String(at.port)];
  const result = await runPaxlock(args, { limitMs: 60_000 });
  assert.is(result.code, code, `${words}: exit ${result.code}\n${result.stdout}${result.stderr}`);
  return result;
}

interface Row {
  readonly id: number;
  readonly address: string;
  readonly state: string;
  readonly reason: string;
  readonly role: string;
}

async function list(at: Paxlock): Promise<readonly Row[]> {
  return (JSON.parse((await member(at, "list --json")).stdout) as { members: Row[] }).members;
}

/** Waits until the node reports these members, all of them connected. */
async function untilMembers(at: Paxlock, wanted: Addresses): Promise<void> {
  const client = await at.client();
  let found = "";
  const expected = JSON.stringify(wanted);
  for (const endMs = performance.now() + 30_000; performance.now() < endMs; await sleep(50)) {
    const nodes = readStatus(await client.call("PAXOS.STATUS"))?.nodes ?? [];
    const entries = nodes.map(({ node, address, connected }) => [node, connected && address]);
    found = JSON.stringify(Object.fromEntries(entries));
    if (found === expected) return;
  }
  assert.is(found, expected, `${found}\n${at.stdout}`);
}

suite(
  "cli/member",
  (test) => {
    test("nodes swap addresses and all move, while outdated --peers lists and a copy do no harm", async () => {
      await withSite(["--groups", "2"], async (site) => {
        const { cluster, addresses: first } = site;
        const one = cluster.node(1);
        assert.is(await (await one.client()).call("SET", "job", "me", "NX", "PX", 600_000), "OK");

        // Each of the two knows only its own new address, and node 1 knows neither.
        await Promise.all([2, 3].map((id) => cluster.node(id).stop()));
        const swapped = { ...first, 2: cluster.peerAddress(3), 3: cluster.peerAddress(2) };
        const [two, three] = await Promise.all([
          site.start(2, { 1: cluster.peerAddress(1), 2: swapped[2] }),
          site.start(3, { 1: cluster.peerAddress(1), 3: swapped[3] }),
        ]);
        await untilMembers(two, swapped);
        await one.restart();
        await untilMembers(one, swapped);

        await Promise.all([one, two, three].map((node) => node.stop()));
        const moved = { 1: await freeAddress(), 2: await freeAddress(), 3: await freeAddress() };
        const [asked, , original] = await Promise.all([1, 2, 3].map((id) => site.start(id, moved)));
        assert.ok(asked && original);
        await untilMembers(asked, moved);
        assert.is(await (await asked.client()).call("GET", "job"), "me");

        const joined = { ...moved, 4: await freeAddress() };
        const four = await site.start(4, { 1: moved[1], 4: joined[4] }, "--join", "yes");
        assert.match((await member(asked, `add 4 ${joined[4]}`)).stderr, "has 4 voters");
        await untilMembers(four, joined);

        const elsewhere = await freeAddress();
        const update = await member(asked, `update 2 ${elsewhere}`, 1);
        assert.match(update.stderr, "node 2 is running, but does not answer at");

        const directory = join(cluster.directory(3), "..", "copy");
        const filter = (path: string): boolean => !basename(path).startsWith("owner");
        // The node is paused, so that no file changes or disappears during the copy.
        await original.freeze();
        cpSync(cluster.directory(3), directory, { recursive: true, filter });
        original.signal("SIGCONT");
        const serve = ["serve", "--dir", directory, "--port", String(await freePort())];
        for (const cause of ["node 3 is already running at", "an earlier start"]) {
          const copy = await runPaxlock([
            ...serve,
            ...identityOptions(3, { ...moved, 3: elsewhere }),
          ]);
          assert.is(copy.code, 78);
          assert.match(copy.stderr, cause);
        }
        await untilMembers(asked, joined);
      });
    });

    test("a rejected node is distinguished from one that is down, and no removal loses the majority", async () => {
      await withSite([], async (site) => {
        const { cluster } = site;
        const one = cluster.node(1);
        const address = await freeAddress();
        const waited = await member(one, `add 4 ${address} --timeout 2s`, 124);
        assert.match(waited.stderr, "run the command again");

        const peers = { 1: cluster.peerAddress(1), 4: address };
        await site.start(4, peers, "--join", "yes", "--groups", "3");
        await cluster.node(3).stop();
        await cluster.until("node 4 is rejected", ({ problems }) =>
          problems.some((text) => /^node 4 \S+ is rejected: .*node 4 has 3/.test(text))
            ? null
            : "no",
        );
        const rows = (await list(one)).map(({ state, role }) => `${state} ${role}`);
        assert.equal(rows, ["up voter", "up voter", "down voter", "rejected joining"]);
        assert.match((await member(one, `add 4 ${address}`, 1)).stderr, "node 4 is rejected");

        await member(one, `remove ${address}`);
        const { stderr } = await member(one, `add 4 ${address}`, 1);
        assert.match(stderr, /would be rejected: .*node 4 has 3/, stderr);
        const clientPort = await member(one, `add 5 127.0.0.1:${one.port}`, 1);
        assert.match(clientPort.stderr, "peer port, not its client port");
        assert.match((await member(one, "remove 2", 1)).stderr, "which is not a majority");
        assert.match((await member(one, `replace 9 5 ${address}`, 1)).stderr, "9 is not a member");
      });
    });

    test("several nodes are removed after a plan, and a dry run or a declined plan changes nothing", async () => {
      await withSite([], async ({ cluster }) => {
        const one = cluster.node(1);
        await cluster.node(3).stop();

        const dryRun = await member(one, "remove 2 3 9 --dry-run");
        assert.is(
          dryRun.stdout.split("\n").at(-2),
          "The removal is possible: nodes 3, 2 would leave.",
        );
        assert.match(dryRun.stderr, /Remove: +node 3 at \S+ \(down\)\n.*Remaining: +node 1\n/s);
        assert.match((await member(one, "remove 1 2", 1)).stderr, "which is not a majority");
        const command = [
          "member",
          "remove",
          cluster.peerAddress(2),
          "3",
          "--port",
          String(one.port),
        ];
        const declined = await answerOnTerminal(command, "n");
        assert.match(
          declined,
          /Plan:.*Remove nodes 3, 2 for good\?.*not confirmed.*EXIT_CODE="1"/s,
        );
        assert.is((await list(one)).length, 3);

        const confirmed = await answerOnTerminal(command, "y");
        assert.match(confirmed, /removed node 3.*removed node 2.*EXIT_CODE="0"/s);
        await untilMembers(one, { 1: cluster.peerAddress(1) });
      });
    });

    test("with placement, a lost node is replaced at its own address, and the asked node is drained", async () => {
      await withSite(["--groups", "2", "--replicas", "3"], async (site) => {
        const { cluster, addresses } = site;
        const one = cluster.node(1);
        await cluster.until("placement", ({ groups }) => (groups[0]?.hosts ? null : "off"));
        await cluster.node(2).kill();
        const address = cluster.peerAddress(2);
        const four = await site.start(4, { 1: addresses[1] ?? "", 4: address }, "--join", "yes");

        assert.match((await member(one, `replace 2 4 ${address}`)).stdout, "removed node 2");
        assert.match((await member(one, `replace 2 4 ${address}`)).stdout, "2 is not a member");

        const five = await freeAddress();
        await site.start(5, { 4: address, 5: five }, "--join", "yes");
        const { stdout, stderr } = await member(one, `replace 1 5 ${five}`);
        assert.match(stdout, "removed node 1");
        assert.match(stderr, /^Plan:\n( {2}.*\n)+$/);
        await untilMembers(four, { 3: cluster.peerAddress(3), 4: address, 5: five });
      });
    });
  },
  { timeoutMs: 240_000, needs: "script" },
);
