/**
 * Serves `/metrics`, `/livez` and `/readyz` of an agent. It is loaded only with `--metrics-address`, and does without the node's
 * HTTP and metrics libraries, which would exceed the agent's memory target.
 */
import { once } from "node:events";
import { createServer } from "node:http";
import type { Agent } from "../../agent/agent.ts";
import { OUTAGE_TEXT } from "../../agent/outage.ts";
import type { AgentEvent } from "../../agent/ports.ts";
import { ReplyLine } from "../../agent/reply-line.ts";
import { errorMessage } from "../../base/error-message.ts";
import type { Millis } from "../../base/ids.ts";
import { parseEndpoint } from "../../base/address.ts";
import { quote } from "../../config/values.ts";
import { CommandFailed, UsageError } from "../output/complain.ts";

/** How long a check waits for its reply, and how long its result is reused, so that HTTP requests cannot load a node. */
const CHECK_MS = { timeout: 2_000, reuse: 500 };

/** The port needs no login, and must not use up the file descriptors that the application needs. */
const CONNECTIONS_MAX = 64;
const IDLE_MS: Millis = 5_000;

const ignore = (): void => undefined;

export class Monitor {
  /** Null until the agent has started, and once it is stopping. */
  agent: Agent | null = null;
  #check: Promise<string | null> | null = null;
  #switches = 0;
  #closed = 0;

  /** Rejects with `UsageError` or `CommandFailed`. The port does not keep the process alive. */
  async listen(address: string): Promise<void> {
    const isWildcard = /^\*?:\d+$/.test(address);
    const parsed = parseEndpoint(isWildcard ? address.replace(/^\*?/, "localhost") : address);
    if (!parsed.ok) throw new UsageError(`metrics-address ${quote(address)} ${parsed.problem}`);
    const server = createServer(({ method = "", url = "" }, response) => {
      void this.#answer(method, url).then(([status, text]) => {
        response.writeHead(status, {
          "content-type": "text/plain; version=0.0.4; charset=utf-8",
          allow: "GET, HEAD",
        });
        response.end(`${text}\n`);
      });
    });
    server.maxConnections = CONNECTIONS_MAX;
    server.setTimeout(IDLE_MS).on("connection", (socket) => socket.unref());
    try {
      await once(
        server.listen(isWildcard ? { port: parsed.endpoint.port } : parsed.endpoint),
        "listening",
      );
    } catch (thrown) {
      throw new CommandFailed(
        `cannot listen on the metrics-address ${address}: ${errorMessage(thrown as Error)}`,
      );
    }
    // A connection that cannot be accepted fails its scrape or probe.
    server.on("error", ignore).unref();
  }

  note(event: AgentEvent): void {
    if (event.kind === "switched" && event.from !== null) this.#switches += 1;
    if (event.kind === "connection-closed") this.#closed += 1;
  }

  async #answer(method: string, url: string): Promise<readonly [status: number, text: string]> {
    const [path] = url.split("?");
    const { agent } = this;
    if (path !== "/livez" && path !== "/readyz" && path !== "/metrics")
      return [404, "the agent serves /livez, /readyz and /metrics"];
    if (method !== "GET" && method !== "HEAD") return [405, "use GET"];
    // A restart closes every connection and cannot repair the cluster, so only a frozen process fails this check.
    if (path === "/livez") return [200, "alive"];
    if (agent === null) return [503, "the agent is starting or stopping"];
    // Taken first, because the check is a connection itself.
    const { version, node, connections, usableNodes } = agent.selfReport();
    const problem = await (this.#check ??= checkHealth(agent).finally(() => {
      setTimeout(() => (this.#check = null), CHECK_MS.reuse).unref();
    }));
    if (path === "/readyz") return problem === null ? [200, "ready"] : [503, problem];
    const metrics = [
      metric("info", "The version of the agent", 1, `{version="${version}"}`),
      metric(
        "ready",
        "1 if a request with the agent's login reaches a ready node",
        Number(problem === null),
      ),
      metric("node", "The node for new connections, or 0", node),
      metric(
        "usable_nodes",
        "Ready nodes to which the agent has working links",
        usableNodes.length,
      ),
      metric("clients", "Connections of the application", connections),
      // The name is part of the released metrics.
      metric("moves_total", "Switches to another node", this.#switches),
      metric(
        "clients_closed_total",
        "Connections that the agent has closed while they were in use",
        this.#closed,
      ),
      metric("resident_memory_bytes", "The memory of the process", process.memoryUsage.rss()),
    ];
    return [200, metrics.join("\n")];
  }
}

function metric(suffix: string, help: string, value: number, labels = ""): string {
  const name = `paxlock_agent_${suffix}`;
  const type = suffix.endsWith("_total") ? "counter" : "gauge";
  return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${name}${labels} ${value}`;
}

/** Sends PAXOS.HEALTH on the path of the application's requests, which includes the login. Returns the problem, or null. */
async function checkHealth(agent: Agent): Promise<string | null> {
  if (agent.conflict !== null) return agent.conflict.problem;
  if (agent.isInOutage) return OUTAGE_TEXT;
  if (!agent.isReady) return "the agent has found no ready node; its log says why";
  const reply = new ReplyLine();
  let resolve: (problem: string | null) => void = ignore;
  const outcome = new Promise<string | null>((done) => (resolve = done));
  const timer = setTimeout(resolve, CHECK_MS.timeout, "the node did not reply in time");
  const close = (): void => resolve("the connection to the node was closed");
  const write = (bytes: Uint8Array): boolean => {
    if (reply.read(bytes) !== null)
      resolve(reply.text.startsWith("+OK") ? null : reply.text.slice(1).trim());
    return true;
  };
  const connection = agent.accept(
    { write, close, destroy: close, end: close, pause: ignore, resume: ignore },
    0,
  );
  connection.data(Buffer.from("PAXOS.HEALTH\r\n"));
  const problem = await outcome;
  clearTimeout(timer);
  connection.failed("the check has ended");
  return problem;
}
