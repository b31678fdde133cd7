/**
 * `paxlock agent --check-install`: finds the addresses of an agent's socket unit, and checks that they are free. An
 * application would silently take its locks from any other agent or Redis server there.
 */
import { lookup } from "node:dns/promises";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { createServer } from "node:net";
import { basename, dirname, isAbsolute, join, resolve } from "node:path";
import { formatEndpoint, parseEndpoint, type Endpoint } from "../../base/address.ts";
import { errorMessage } from "../../base/error-message.ts";
import { loadConfiguration } from "../../config/load.ts";
import { CommandFailed, UsageError } from "../output/complain.ts";
import { entranceOf } from "./entrance.ts";

type Address = Endpoint | { readonly path: string };

/** Libraries resolve `localhost` to either address. */
const LOCALHOST = ["127.0.0.1", "::1"];

/** Returns the values of `ListenStream`. `target` is the agent's directory in `/etc`, next to those of other agents. */
export async function checkInstall(file: string, target: string): Promise<string[]> {
  if (file === "") throw new UsageError("--check-install needs --config");
  const wanted = await addressesOf(file, true);
  const installed = await installedAgents(dirname(target));
  const copy = `${dirname(resolve(file))}/`;
  for (const address of wanted) {
    if (
      "path" in address
        ? !isAbsolute(address.path) || address.path.startsWith(copy)
        : address.port === 0
    )
      throw new UsageError(
        "an installed agent needs a fixed port, or an absolute unixsocket path outside its directory",
      );
    const owners = [...installed].flatMap(([name, held]) =>
      held.some((other) => overlaps(address, other)) ? [name] : [],
    );
    const rival = owners.find((name) => name !== basename(target));
    if (rival === undefined && (owners.length > 0 || (await isFree(address)))) continue;
    const subject = "path" in address ? address.path : `port ${address.port}`;
    throw new CommandFailed(
      `${subject} is in use by ${rival ?? "another program"}; set another one in agent.conf and in the application's URL`,
    );
  }
  return wanted.map((address) => ("path" in address ? address.path : formatEndpoint(address)));
}

/** Returns the addresses of each installed agent, whether or not it runs. */
async function installedAgents(etc: string): Promise<Map<string, Address[]>> {
  const agents = new Map<string, Address[]>();
  for (const name of existsSync(etc) ? readdirSync(etc) : []) {
    if (!/^paxlock-agent-[\w-]+$/.test(name)) continue;
    const unit = join(etc, "systemd/system", `${name}.socket`);
    const file = join(etc, name, "agent.conf");
    try {
      if (existsSync(unit)) agents.set(name, unitAddresses(readFileSync(unit, "utf8")));
      else if (existsSync(file)) agents.set(name, await addressesOf(file, false));
    } catch (thrown) {
      throw new CommandFailed(
        `cannot tell which port ${name} has: ${errorMessage(thrown as Error)}`,
      );
    }
  }
  return agents;
}

function unitAddresses(unit: string): Address[] {
  return (unit.match(/(?<=^ListenStream=).+/gm) ?? []).map((text) => {
    const parsed = parseEndpoint(text);
    return parsed.ok ? parsed.endpoint : { path: text.replaceAll("%%", "%") };
  });
}

async function addressesOf(file: string, hasSocketUnit: boolean): Promise<Address[]> {
  // A unit does not have this process's environment, and another agent's password file may be missing.
  const argv = ["--config", file, "--requirepass-file", ""];
  const loaded = loadConfiguration({
    argv,
    env: {},
    workingDirectory: process.cwd(),
    readFile: readFileSync,
  });
  if (!loaded.ok) throw new UsageError(loaded.message);
  const { configuration } = loaded;
  const entrance = entranceOf({ own: new Map() }, configuration);
  if ("path" in entrance) return [{ path: entrance.path }];
  const names = hasSocketUnit && !configuration.given.has("bind") ? LOCALHOST : entrance.hosts;
  const hosts = await Promise.all(names.map(async (name) => ipAddresses(name.replace(/^-/, ""))));
  return [...new Set(hosts.flat())].map((host) => ({ host, port: entrance.port }));
}

/** A socket unit takes no host names, and needs a socket for each address family. */
async function ipAddresses(host: string): Promise<string[]> {
  if (host === "localhost") return LOCALHOST;
  if (host === "*" || host === "::") return ["0.0.0.0", "::"];
  try {
    return [(await lookup(host)).address];
  } catch (thrown) {
    throw new CommandFailed(`cannot resolve bind ${host}: ${errorMessage(thrown as Error)}`);
  }
}

function overlaps(one: Address, other: Address): boolean {
  if ("path" in one || "path" in other)
    return "path" in one && "path" in other && one.path === other.path;
  const hasWildcard = [one, other].some(({ host }) => host === "0.0.0.0" || host === "::");
  return one.port === other.port && (one.host === other.host || hasWildcard);
}

/** An address that the machine lacks counts as free, because the socket unit can bind it in advance. */
async function isFree(address: Address): Promise<boolean> {
  if ("path" in address) return !existsSync(address.path);
  const server = createServer((socket) => socket.destroy());
  try {
    await once(server.listen({ ...address, ipv6Only: address.host === "::" }), "listening");
    await once(server.close(), "close");
    return true;
  } catch (thrown) {
    return (thrown as NodeJS.ErrnoException).code !== "EADDRINUSE";
  }
}
