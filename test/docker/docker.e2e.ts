/**
 * Builds `docker/Dockerfile` on a real Docker engine, and starts three nodes, an agent and Prometheus from
 * `docker/compose.yaml`. One node is then partitioned from the others and reconnected.
 *
 * The test environment cannot download anything. Third-party images are therefore replaced with images built
 * from local files, and the npm install stage is skipped (`APP=checkout`). `build-stage.e2e.ts` tests that
 * stage.
 */
// runner: release
// runner: slow
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import type { ClusterView } from "../../src/commands/paxos/cluster-view.ts";
import { findProgram } from "../support/programs.ts";
import { suite } from "../support/suite.ts";
import { untilWith } from "../support/until.ts";
import { makeContext } from "./build-context.ts";
import { Engine } from "./engine.ts";

const CLI = "/opt/paxlock/dist/cli/main.js";
const NODES = ["node1", "node2", "node3"] as const;
type Service = (typeof NODES)[number] | "agent";
const PASSWORD = "secret";
const WAIT_LIMIT_MS = 120_000;
/** Each probe starts at least one process, so probes are infrequent. */
const until = untilWith({ limitMs: WAIT_LIMIT_MS, everyMs: 1_000 });
const KEYS = Array.from({ length: 24 }, (_, index) => `lock-${index}`);

/** The containers by service: their names differ between versions of docker-compose. */
const containers = new Map<Service, string>();

function container(service: Service): string {
  const id = containers.get(service);
  if (id === undefined) throw new Error(`${service} has not been started`);
  return id;
}

/** Runs redis-cli as if inside a node's container. */
async function redis(
  engine: Engine,
  service: Service,
  ...args: readonly string[]
): Promise<string> {
  const program = findProgram("redis-cli") ?? "redis-cli";
  const command = [program, "--no-auth-warning", "-a", PASSWORD, "--no-raw", ...args];
  return (await engine.inNetworkOf(container(service), command)).stdout.trim();
}

async function status(engine: Engine, service: Service): Promise<ClusterView | null> {
  const command = ["exec", container(service), "node", CLI, "status", "--json"];
  const { stdout } = await engine.docker(command, { mayFail: true });
  return stdout === "" ? null : (JSON.parse(stdout) as ClusterView);
}

async function untilNoProblem(what: string, probe: () => Promise<string | null>): Promise<void> {
  let problem: string | null = null;
  await until(
    () => `${what}: ${problem}`,
    async () => (problem = await probe()) === null,
  );
}

/** Waits until every node reports a healthy cluster. */
async function untilWell(engine: Engine): Promise<void> {
  await untilNoProblem("all is well", async () => {
    for (const service of NODES) {
      const view = await status(engine, service);
      if (view === null) return `${service} does not answer`;
      if (view.problems.length > 0) return `${service}: ${view.problems.join("; ")}`;
    }
    return null;
  });
}

async function inspect(engine: Engine, what: string, format: string): Promise<string> {
  return (await engine.docker(["inspect", "-f", format, what])).stdout.trim();
}

suite(
  "docker/docker",
  (test) => {
    test("three containers hold a lock while one is cut off, and after a restart of all", async () => {
      const folder = mkdtempSync(join(tmpdir(), "pxd-"));
      try {
        await Engine.with(folder, async (engine) => {
          await importStandIns(engine);
          const context = makeContext(folder);
          const build = ["--build-arg", "BASE=stand-in", "--build-arg", "APP=checkout"];
          const file = ["--file", join(context, "docker/Dockerfile"), "--tag", "paxlock"];
          await engine.docker(["build", ...file, ...build, context], { limitMs: 180_000 });
          await checkImage(engine);

          writeFileSync(join(folder, "password"), `${PASSWORD}\n`);
          const settings = `PAXLOCK_PASSWORD_FILE=${join(folder, "password")}\n`;
          writeFileSync(join(context, "docker/.env"), settings);
          const compose = async (...args: readonly string[]): Promise<string> =>
            (await engine.compose(context, args)).stdout.trim();
          const builds = [...(await compose("config")).matchAll(/^ +build:/gm)];
          assert.is(builds.length, 1, "services that build one tag at the same time may fail");
          await compose("up", "--detach", "--no-build", ...NODES, "agent", "prometheus");
          for (const service of NODES) containers.set(service, await compose("ps", "-q", service));
          await untilWell(engine);
          await checkHealth(engine);
          for (const key of KEYS) {
            assert.is(await redis(engine, "node1", "SET", key, "me", "NX", "PX", "600000"), "OK");
          }
          assert.is(await redis(engine, "node3", "GET", KEYS[0] ?? ""), '"me"');

          await checkMonitoring(engine, await compose("ps", "-q", "prometheus"));
          containers.set("agent", await compose("ps", "-q", "agent"));
          assert.is(await redis(engine, "agent", "GET", KEYS[0] ?? ""), '"me"');

          await cutOff(engine);

          await compose("stop");
          for (const service of NODES) {
            assert.is(await inspect(engine, container(service), "{{.State.ExitCode}}"), "0");
          }
          await compose("start");
          await untilWell(engine);
          await checkHeld(engine, "node2");
          await compose("down", "--volumes");
        });
      } finally {
        rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
      }
    });
  },
  {
    timeoutMs: 600_000,
    needs: [
      "dockerd",
      "docker-compose",
      "nsenter",
      "prometheus",
      "redis-cli",
      "unshare",
      "root",
      "namespaces",
    ],
  },
);

/** Imports substitutes for the base image and for the compose file's third-party images, except Grafana. */
async function importStandIns(engine: Engine): Promise<void> {
  const ofShell = ["sh", "mkdir", "chown", "chmod", "ln"].map((name) => `/bin/${name}`);
  await engine.importStandIn("stand-in", { programs: [process.execPath, ...ofShell] });
  await engine.importStandIn("prom/prometheus:latest", {
    programs: [findProgram("prometheus") ?? ""],
    changes: ['ENTRYPOINT ["prometheus"]', "WORKDIR /prometheus"],
  });
}

/** Prometheus reaches every node. */
async function checkMonitoring(engine: Engine, container: string): Promise<void> {
  const url = "http://127.0.0.1:9090/api/v1/query?query=sum(up)";
  const script = `fetch("${url}").then((r) => r.text()).then(console.log)`;
  await untilNoProblem("Prometheus sees all nodes", async () => {
    const { stdout } = await engine.inNetworkOf(container, [process.execPath, "-e", script]);
    return stdout.includes(`,"${NODES.length}"]`) ? null : stdout;
  });
}

/** Checks that the image adds little to its base, does not run as root, and has a health check. */
async function checkImage(engine: Engine): Promise<void> {
  const size = async (image: string): Promise<number> =>
    Number(await inspect(engine, image, "{{.Size}}"));
  const own = (await size("paxlock")) - (await size("stand-in"));
  assert.ok(own > 1e6 && own < 60e6, `${own} bytes beside the base image`);
  assert.is(await inspect(engine, "paxlock", "{{.Config.User}}"), "10001:10001");
  assert.match(await inspect(engine, "paxlock", "{{json .Config.Healthcheck.Test}}"), "--quick");
}

async function checkHealth(engine: Engine): Promise<void> {
  for (const service of NODES) {
    await untilNoProblem(`${service} is healthy`, async () => {
      const health = await inspect(engine, container(service), "{{.State.Health.Status}}");
      return health === "healthy" ? null : health;
    });
    const { stdout } = await engine.docker([
      ...["exec", container(service), "node", "-p"],
      "[process.getuid(), process.getgid()].join()",
    ]);
    assert.is(stdout.trim(), "10001,10001");
  }
}

/** Checks that every lock is still held and cannot be taken by another owner. */
async function checkHeld(engine: Engine, service: Service): Promise<void> {
  for (const key of KEYS) {
    assert.is(await redis(engine, service, "SET", key, "you", "NX", "PX", "1000"), "(nil)", key);
    assert.is(await redis(engine, service, "GET", key), '"me"', key);
  }
}

/** Takes the node that leads off the network, and brings it back. */
async function cutOff(engine: Engine): Promise<void> {
  const before = await status(engine, "node1");
  const lost = before?.groups[0]?.leader ?? 0;
  const service = present(NODES[lost - 1], "a node leads the group");
  const others = NODES.filter((each) => each !== service);
  const asked = present(others[0], "there are two others");
  await engine.docker(["network", "disconnect", "paxlock_default", container(service)]);

  await untilNoProblem("the others lead", async () => {
    const view = await status(engine, asked);
    if (view === null) return `${asked} does not answer`;
    const [down] = view.nodes.filter(({ state }) => state === "down");
    if (down?.node !== lost) return `node ${lost} is not missed`;
    return view.groups.every(({ leader }) => leader !== 0 && leader !== lost) ? null : "not yet";
  });
  for (const other of others) await checkHeld(engine, other);
  // The isolated node can neither grant a lock nor report its holder.
  for (const command of [
    ["SET", KEYS[0] ?? "", "you", "NX", "PX", "1000"],
    ["GET", KEYS[0] ?? ""],
  ]) {
    assert.match(await redis(engine, service, ...command), /CLUSTERDOWN|TRYAGAIN|UNKNOWN/);
  }
  assert.is(await redis(engine, asked, "SET", "taken-meanwhile", "me", "NX", "PX", "600000"), "OK");

  const alias = ["--alias", service, "paxlock_default", container(service)];
  await engine.docker(["network", "connect", ...alias]);
  await untilWell(engine);
  await checkHeld(engine, service);
  assert.is(await redis(engine, service, "GET", "taken-meanwhile"), '"me"');
}
