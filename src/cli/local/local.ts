/**
 * `paxlock local`: runs a cluster on this machine, with one process per node. `npm start` runs this command.
 * With `--nodes 1`, the node runs in this process.
 *
 * | event | result |
 * |---|---|
 * | a signal, or the terminal closes | stops all nodes gracefully; exit code 0 |
 * | a second signal | kills all nodes; exit code 128 plus the signal number |
 * | a node fails to start | stops the other nodes and prints the error; exit code 1 or 2 |
 * | a node exits later | shows the node as down and continues, so that users can try a failover |
 * | the last node exits | exit code 1 |
 */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { formatEndpoint } from "../../base/address.ts";
import type { Configuration } from "../../config/configuration.ts";
import { VERSION } from "../../config/version.ts";
import { REPLICA_COUNTS } from "../../base/replica-counts.ts";
import { hasData } from "../../node/auto-join.ts";
import { VERDICT_EXIT_CODE } from "../../node/start-error.ts";
import { complain, EXIT, UsageError, warn } from "../output/complain.ts";
import {
  hasNodeData,
  nodePaths,
  openLocalFolder,
  refuseCluster,
  refuseLoneNode,
} from "./local-folder.ts";
import { localChildEnvironment } from "./local-child.ts";
import { LocalFolderError, readLocalCluster } from "./local-cluster.ts";
import { openLocalHistory } from "./local-history.ts";
import { LocalNode } from "./local-node.ts";
import { agentPort, firstSentinelPort, PEER_PORT_DISTANCE, takenPort } from "./local-ports.ts";
import type { Shown, ShownNode } from "./local-text.ts";
import { agentText, changes, isWhole, localScreen, tryLines } from "./local-text.ts";
import { LOCAL_COMMAND, LOCAL_NODES } from "../commands/local.ts";
import { loadProcessConfiguration, ownNumber, splitOptions } from "../own-options.ts";
import { Screen } from "../output/screen.ts";
import { reachable } from "../connection/target.ts";
import { onHangup } from "../output/terminal.ts";

const PORT_MAX = 65_535;
const LOOK_INTERVAL_MS = 500;
/** A node that has not stopped after this time is killed. */
const STOP_LIMIT_MS = 30_000;

/** The signals that stop all nodes, each with the exit code that is used if a second signal forces an immediate exit. */
const STOP_SIGNALS = { SIGTERM: 143, SIGINT: 130 } as const;
type StopSignal = keyof typeof STOP_SIGNALS;

/** Options that this command sets for each node, so users cannot set them. */
const SET_HERE = ["node-id", "peers", "join", "peer-bind"] as const;

export async function local(argv: readonly string[]): Promise<void> {
  const split = splitOptions(argv, LOCAL_COMMAND);
  const nodes = ownNumber(split.own, {
    name: "nodes",
    min: 1,
    max: LOCAL_NODES.max,
    otherwise: LOCAL_NODES.default,
  });
  // Parse --replicas here, because `serve` can validate it only together with the peers.
  const replicas = split.own.has("replicas")
    ? ownNumber(split.own, { name: "replicas", min: 0, max: LOCAL_NODES.max, otherwise: 0 })
    : null;
  if (
    replicas !== null &&
    replicas !== 0 &&
    !(REPLICA_COUNTS.includes(replicas) && replicas <= nodes)
  ) {
    throw new UsageError(
      `--replicas must be 0, 3 or 5, and at most the number of nodes (${nodes})`,
    );
  }
  const givenAgentPort = split.own.has("agent-port")
    ? ownNumber(split.own, { name: "agent-port", min: 0, max: PORT_MAX, otherwise: 0 })
    : null;
  if (nodes === 1 && (givenAgentPort ?? 0) > 0)
    throw new UsageError("--agent-port needs more than one node");
  const configuration = loadProcessConfiguration(split.serve);
  try {
    if (nodes === 1) {
      refuseCluster(configuration.directory);
      const history = await openLocalHistory(configuration, split.serve);
      const first = configuration.given.has("bootstrap") ? [] : ["--bootstrap", "yes"];
      // Imported late, because the supervisor of a cluster needs neither the logger nor the storage engine.
      const { serve } = await import("../serve.ts");
      await serve([...history.serve, ...first], { isTrial: true, beforeExit: history.close });
      return;
    }
    const problem = clusterProblem(configuration, nodes);
    if (problem !== null) throw new UsageError(problem);
    for (const warning of configuration.warnings) warn(warning);
    await runCluster({ configuration, nodes, replicas, givenAgentPort, serve: split.serve });
  } catch (thrown) {
    if (!(thrown instanceof LocalFolderError)) throw thrown;
    complain(thrown.message, EXIT.failed);
  }
}

interface ClusterOptions {
  readonly configuration: Configuration;
  readonly nodes: number;
  /** Null if the option is not given. */
  readonly replicas: number | null;
  readonly givenAgentPort: number | null;
  /** Options of `serve` for every node. */
  readonly serve: readonly string[];
}

/** The reason why a cluster cannot run with these options, or null. */
function clusterProblem({ port, given }: Configuration, nodes: number): string | null {
  const set = SET_HERE.find((name) => given.has(name));
  if (set !== undefined) {
    return (
      `${set} is set by paxlock local for each node; omit it, or start the nodes yourself with ` +
      "paxlock serve"
    );
  }
  const announced = [...given].find((name) => /^announce-.*port$/.test(name));
  if (announced !== undefined) {
    return `${announced} would be the same for all nodes; start the nodes yourself with paxlock serve`;
  }
  const last = port + nodes - 1 + PEER_PORT_DISTANCE;
  if (port === 0 || last > PORT_MAX) {
    return (
      `--port: a cluster of ${nodes} nodes needs a port from 1 to ` +
      `${PORT_MAX - PEER_PORT_DISTANCE - nodes + 1}, because each node's peer port is ` +
      `${PEER_PORT_DISTANCE} higher`
    );
  }
  return null;
}

async function runCluster(options: ClusterOptions): Promise<void> {
  const { configuration, nodes: count } = options;
  const { port, bind, directory, password } = configuration;
  refuseLoneNode(directory);
  const ids = Array.from({ length: count }, (_, index) => index + 1);
  const taken = await takenPort(
    bind[0] ?? "",
    ids.map((id) => port + id - 1),
  );
  if (taken !== null) {
    complain(taken, EXIT.failed);
    return;
  }
  const ownAgentPort = await agentPort(configuration, count, options.givenAgentPort);
  const placed = count === LOCAL_NODES.placed && options.replicas === null ? { replicas: 3 } : {};
  const bootstraps = !configuration.given.has("bootstrap");
  openLocalFolder(directory, { nodes: count, port, ...placed }, bootstraps);
  const { serve, close } = await openLocalHistory(configuration, options.serve);
  // An existing cluster keeps the setting with which it was created.
  const replicas = options.replicas ?? readLocalCluster(directory)?.replicas;
  const peers = ids.map((id) => `${id}=127.0.0.1:${port + id - 1 + PEER_PORT_DISTANCE}`).join(",");
  const host = reachable(bind[0] ?? "");
  // All nodes are created here and now, so there is no existing cluster to wait for.
  const isNew = !hasNodeData(directory, count);
  const wait = isNew && !configuration.given.has("bootstrap-wait") ? ["--bootstrap-wait", "0"] : [];
  const sentinelPort = await firstSentinelPort(configuration, count);
  const supervisor = new Supervisor(
    ids.map((id) => {
      const { data, log } = nodePaths(directory, id);
      const own = ["--node-id", String(id), "--port", String(port + id - 1), "--dir", data];
      for (const name of ["redlock", "sentinel", "cluster", "http"] as const) {
        const first = name === "sentinel" ? sentinelPort : configuration[`${name}Port`];
        if (first > 0) own.push(`--${name}-port`, String(first + id - 1));
      }
      if (replicas !== undefined) own.push("--replicas", String(replicas));
      const args = ["serve", ...serve, ...own, ...wait, "--peers", peers, "--log-format", "json"];
      const command = paxlockCommand(args);
      const env = localChildEnvironment();
      return new LocalNode({ id, host, port: port + id - 1, password, logFile: log, command, env });
    }),
    ownAgentPort === 0
      ? null
      : localAgent(
          ownAgentPort,
          ids.map((id) => formatEndpoint({ host, port: port + id - 1 })),
          directory,
        ),
    { directory, password: password !== "" },
    isNew ? [] : ids.filter((id) => !hasData(nodePaths(directory, id).data)),
  );
  const exitCode = await supervisor.run();
  await close();
  process.exit(exitCode);
}

function paxlockCommand(args: readonly string[]): readonly [string, ...string[]] {
  return [process.execPath, ...process.execArgv, process.argv[1] ?? "", ...args];
}

/** The agent gets none of the nodes' options. With their password, it would log every local client in. */
function localAgent(port: number, nodes: readonly string[], directory: string): LocalNode {
  const variables = Object.entries(process.env).filter(([name]) => !name.startsWith("PAXLOCK_"));
  return new LocalNode({
    ...{ id: 0, host: "127.0.0.1", port, password: "" },
    logFile: join(directory, "agent.log"),
    command: paxlockCommand(["agent", "--port", String(port), "--address", nodes.join(",")]),
    env: Object.fromEntries(variables),
  });
}

/** Starts the nodes and the agent, displays their status and stops them. */
class Supervisor {
  readonly #nodes: readonly LocalNode[];
  readonly #agent: LocalNode | null;
  readonly #processes: readonly LocalNode[];
  readonly #about: Pick<Shown, "directory" | "password">;
  /** The IDs of the nodes that have no data, although others have. */
  readonly #emptied: readonly number[];
  readonly #screen = new Screen(process.stdout);
  readonly #takesEnter = process.stdin.isTTY && process.stdout.isTTY;
  readonly #wake: { now: () => void } = { now: () => undefined };
  #before: readonly ShownNode[] = [];
  #agentBefore = "";
  #stopSignal: StopSignal | "SIGHUP" | null = null;
  /** The first node that exited before it ever replied. */
  #unstarted: LocalNode | null = null;
  readonly #answered = new Set<LocalNode>();

  constructor(
    nodes: readonly LocalNode[],
    agent: LocalNode | null,
    about: Pick<Shown, "directory" | "password">,
    emptied: readonly number[],
  ) {
    this.#emptied = emptied;
    this.#nodes = nodes;
    this.#agent = agent;
    this.#processes = agent === null ? nodes : [...nodes, agent];
    this.#about = about;
  }

  /** Returns the exit code. */
  async run(): Promise<number> {
    this.#listen();
    if (!this.#screen.inPlace) {
      const { length } = this.#nodes;
      process.stdout.write(
        `Paxlock ${VERSION} runs ${length} nodes; data and logs in ${this.#about.directory}, pid ${process.pid}\n`,
      );
    }
    for (const node of this.#processes) this.#start(node);
    for (;;) {
      await Promise.all(this.#nodes.map(async (node) => node.ask()));
      for (const node of this.#nodes) if (node.state === "up") this.#answered.add(node);
      this.#show();
      if (this.#stopSignal !== null || this.#unstarted !== null) break;
      if (this.#nodes.every(({ state }) => state === "ended")) {
        complain("all nodes have exited", EXIT.failed);
        return EXIT.failed;
      }
      await this.#pause();
    }
    return this.#stop();
  }

  #start(node: LocalNode): void {
    node.start(() => {
      // A node that has lost its data, or that its peers have barred, does not keep the others from serving.
      const isOut = node.exitCode === VERDICT_EXIT_CODE || this.#emptied.includes(node.options.id);
      if (!this.#answered.has(node) && !isOut && node !== this.#agent) this.#unstarted ??= node;
      this.#wake.now();
    });
  }

  async #stop(): Promise<number> {
    for (const node of this.#processes) node.signal("SIGTERM");
    const endMs = performance.now() + STOP_LIMIT_MS;
    let late = false;
    while (this.#processes.some(({ state }) => state !== "ended")) {
      if (performance.now() > endMs && !late) {
        late = true;
        for (const node of this.#processes) node.signal("SIGKILL");
      }
      this.#show();
      await this.#pause();
    }
    this.#show();
    const unstarted = this.#unstarted;
    if (unstarted !== null && this.#stopSignal === null) {
      const { id } = unstarted.options;
      const why = unstarted.complaint === "" ? unstarted.ending : unstarted.complaint;
      const code = unstarted.exitCode ?? EXIT.failed;
      complain(`node ${id} could not start: ${why}; its log is ${unstarted.options.logFile}`, code);
      return code === 0 ? EXIT.failed : code;
    }
    const failed = this.#nodes.find(({ exitCode }) => exitCode !== 0);
    if (late && failed !== undefined) {
      complain(`node ${failed.options.id} did not stop in time and was killed`, EXIT.failed);
      return EXIT.failed;
    }
    return 0;
  }

  #listen(): void {
    onHangup(() => {
      this.#stopSignal ??= "SIGHUP";
      this.#wake.now();
    });
    // Under `npm start`, one Ctrl-C can arrive twice: from the terminal, and from npm.
    let expectsCopy = process.env["npm_lifecycle_event"] === "start";
    for (const [name, exitCode] of Object.entries(STOP_SIGNALS) as [StopSignal, number][]) {
      process.on(name, () => {
        if (expectsCopy && name === "SIGINT" && this.#stopSignal === name) {
          expectsCopy = false;
          return;
        }
        if (this.#stopSignal !== null) {
          for (const node of this.#processes) node.signal("SIGKILL");
          process.exit(exitCode);
        }
        this.#stopSignal = name;
        this.#wake.now();
      });
    }
    if (!this.#takesEnter) return;
    // Reading fails when the terminal is closed.
    process.stdin.on("error", () => undefined);
    process.stdin.setEncoding("utf8").on("data", (text: string) => {
      this.#screen.scrolled(text.split("\n").length - 1);
      if (this.#stopSignal !== null) return;
      for (const node of this.#processes) if (node.state === "ended") this.#start(node);
      this.#wake.now();
    });
  }

  #show(): void {
    const nodes = this.#nodes.map(
      ({ state, pid, ending, complaint, status, options }): ShownNode => {
        return { state, pid, ending, complaint, status, options };
      },
    );
    const shown: Shown = {
      ...this.#about,
      version: VERSION,
      nodes,
      ...(this.#agent === null ? {} : { agent: this.#agent }),
      stopping: this.#stopSignal !== null,
      enterStarts: this.#takesEnter,
    };
    if (this.#screen.inPlace) {
      this.#screen.show(localScreen(shown));
      return;
    }
    const lines = changes(this.#before, nodes, shown.stopping);
    this.#before = nodes;
    const agent = this.#agent === null ? "" : agentText(this.#agent);
    if (agent !== this.#agentBefore) lines.push(`agent ${agent}`);
    this.#agentBefore = agent;
    // Repeated after each change, so that the last line always shows where to connect.
    if (lines.length > 0 && !shown.stopping && isWhole(nodes))
      lines.push(`ready; try: ${tryLines(shown).join("; ")}`);
    for (const line of lines) process.stdout.write(`${line}\n`);
  }

  /** Waits until the next status poll is due or an event interrupts the wait. */
  async #pause(): Promise<void> {
    const woken = new Promise<void>((resolve) => (this.#wake.now = resolve));
    const stop = new AbortController();
    await Promise.race([
      woken,
      sleep(LOOK_INTERVAL_MS, null, { signal: stop.signal }).catch(() => null),
    ]);
    stop.abort();
  }
}
