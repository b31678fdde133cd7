/**
 * An administrator's shell and a set of machines, on which the commands of `docs/deployment.md` run as printed.
 *
 * A machine is a directory and a loopback address. `scp` moves the absolute paths in a file into that directory, and
 * `systemctl` has this class start the `ExecStart` of a unit. `systemd.e2e.ts` covers users, sockets and the sandbox.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import { INIT_PORTS } from "../../src/cli/commands/init.ts";
import { printed } from "../sdk/printed.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { paxlockCommand } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { untilWith } from "../support/until.ts";

const PRINTED_PORTS = [6300, 6379, 7379, 8443, 16379, 26379] as const;
export type PrintedPort = (typeof PRINTED_PORTS)[number];

const until = untilWith({ everyMs: 20, slowestMs: 50, limitMs: 600_000 });

/** Returns the loopback address that stands for an address of the manual. */
export function local(text: string): string {
  return text.replaceAll(/\b10\.0\.(\d)\./g, "127.0.1$1.");
}

/** Returns the manual's shell block that contains the text. */
export function block(text: string): string {
  const blocks = printed("deployment.md", /(?<=^```sh\n)[^`]+/gm);
  return present(
    blocks.find((each) => each.includes(text)),
    "the manual has the block",
  );
}

const LOCALISE = [
  String.raw`s#/(etc|var)/(paxlock|systemd|lib|backups)#$root/\1/\2#g`,
  "s#/usr/local/#$SITE/usr/local/#g",
].join("; ");

const PROGRAMS: Readonly<Record<string, string>> = {
  scp: `[ "$1" = -r ] && shift
case $1 in *:*) exec cp "$SITE/machines/\${1%%:*}/"\${1#*:} "$2";; esac
root=$SITE/machines/\${2%:}
mkdir -p "$root/home/$1" "$root/etc/systemd/system"
for file in "$1"/*; do sed -E "${LOCALISE}" "$file" >"$root/home/$file"; done`,
  ssh: `[ "$1" = -t ] && shift
export MACHINE=$1 root=$SITE/machines/$1
shift
unset PAXLOCK_CONFIG
cd "$root/home" && exec sh -ec "$(echo "$*" | sed -E "${LOCALISE}")"`,
  sudo: 'exec "$@"',
  useradd: 'touch "$root/etc/has-user"',
  id: `[ "$*" != -u ] || { echo 0; exit; }
[ -e "$root/etc/has-user" ] && if [ $# = 2 ]; then exec /usr/bin/id "$1"; fi`,
  systemctl: `case $1 in show) echo 0; exit;; is-failed) exit 1;; esac
echo "$MACHINE $*" >"$SITE/request.new" && mv "$SITE/request.new" "$SITE/request"
while [ -e "$SITE/request" ]; do sleep 0.02; done`,
};

export class Site {
  /** The administrator's directory. */
  readonly cwd: string;
  /** Includes those that have ended. */
  readonly processes: ManagedProcess[] = [];
  readonly agentPort: number;
  readonly #root: string;
  readonly #ports: ReadonlyMap<number, number>;
  readonly #env: NodeJS.ProcessEnv;
  /** By host and unit. */
  readonly #services = new Map<string, ManagedProcess>();
  readonly #timers = new Set<string>();
  #exports = "";

  constructor(root: string, ports: ReadonlyMap<number, number>) {
    this.cwd = join(root, "administrator");
    this.#root = root;
    this.#ports = ports;
    this.agentPort = this.port(6300);
    const prefix = join(root, "usr/local");
    this.#env = {
      ...paxlockCommand([]).env,
      ...{ SITE: root, npm_config_prefix: prefix },
      PATH: `${prefix}/sbin:${prefix}/bin:${process.env["PATH"]}`,
    };
    for (const path of [this.cwd, `${prefix}/sbin`, `${prefix}/bin`])
      mkdirSync(path, { recursive: true });
    for (const [name, script] of Object.entries(PROGRAMS))
      this.#writeProgram(`sbin/${name}`, script);
    this.#writeProgram("bin/node", `exec '${process.execPath}' "$@"`);
  }

  /** Makes this checkout the installed `paxlock`. */
  linkCheckout(): void {
    const { command, args } = paxlockCommand([]);
    this.#writeProgram("bin/paxlock", `exec '${[command, ...args].join("' '")}' "$@"`);
  }

  port(printedPort: PrintedPort): number {
    return present(this.#ports.get(printedPort), "the port is reserved");
  }

  /** Replaces the manual's addresses and ports. */
  localise(text: string): string {
    return local(text).replace(/(?<=[: ])\d{4,5}\b/g, (port) =>
      String(this.#ports.get(Number(port)) ?? port),
    );
  }

  /** Returns the real path of a machine's file. */
  path(host: string, path: string): string {
    return join(this.#root, "machines", host, path);
  }

  /** Runs a script in the administrator's shell, and returns its output. Every command must succeed. */
  async run(script: string): Promise<string> {
    const shell = await this.attempt(script);
    assert.is(shell.exit?.code, 0, shell.describe());
    return shell.stdout;
  }

  /** Like {@link run}, but returns the shell once it has ended. An earlier script's `export` stays in force. */
  async attempt(script: string): Promise<ManagedProcess> {
    const ports = Object.entries(INIT_PORTS).map(([name, port]) => `--${name}=${this.port(port)}`);
    const text = this.localise(script)
      .replace(/^paxlock init \d.*/m, `$& ${ports.join(" ")}`)
      .replace(/^paxlock app create \w+/m, `$& --agent-port=${this.agentPort}`);
    const exports = this.#exports;
    this.#exports += (script.match(/^export .*\n/gm) ?? []).join("");
    const shell = new ManagedProcess({
      command: "sh",
      args: ["-ec", exports + text],
      cwd: this.cwd,
      env: this.#env,
    });
    const request = join(this.#root, "request");
    try {
      await until(
        () => shell.describe(),
        async () => {
          if (!existsSync(request)) return shell.exit !== null;
          await this.#systemctl(readFileSync(request, "utf8").trim().split(" "));
          rmSync(request);
          return false;
        },
      );
    } finally {
      // After a failure, this also kills the programs that the shell has started.
      await shell.waitForExit(0).catch(() => null);
    }
    return shell;
  }

  service(host: string, unit = "paxlock.service"): ManagedProcess {
    return present(this.#services.get(`${host} ${unit}`), "the service has been started");
  }

  /** Starts a unit unless it is running. Resolves when a server is ready, or a one-shot service has succeeded. */
  async start(host: string, unit = "paxlock.service"): Promise<void> {
    if (this.#services.get(`${host} ${unit}`)?.exit === null) return;
    const text = readFileSync(this.path(host, `etc/systemd/system/${unit}`), "utf8");
    const spawn = (line: string): ManagedProcess => {
      const child = new ManagedProcess({
        command: "sh",
        args: ["-c", `exec ${line}`],
        cwd: "/",
        env: this.#env,
      });
      this.processes.push(child);
      return child;
    };
    const service = spawn(present(/^ExecStart=(.*)/m.exec(text)?.[1], "a service has a command"));
    this.#services.set(`${host} ${unit}`, service);
    const post = /^ExecStartPost=-?(.*)/m.exec(text)?.[1];
    const last = text.includes("Type=oneshot") ? service : post === undefined ? null : spawn(post);
    if (last === null) await service.until(() => service.stdout.includes('"msg":"ready"'));
    else assert.is((await last.waitForExit(60_000)).code, 0, last.describe());
  }

  async stop(host: string, unit = "paxlock.service"): Promise<void> {
    const service = this.service(host, unit);
    if (service.exit === null)
      assert.is((await service.end("SIGTERM")).code, 0, service.describe());
  }

  /** Runs the service of the machine's timer, and returns the names of all its backups. */
  async fireBackupTimer(host: string): Promise<string[]> {
    assert.ok(this.#timers.has(`${host} paxlock-backup.timer`), "the timer is enabled");
    await this.start(host, "paxlock-backup.service");
    return readdirSync(this.path(host, "var/backups/paxlock")).sort();
  }

  async #systemctl([host = "", verb, ...words]: readonly string[]): Promise<void> {
    const names = words.filter((word) => word !== "--now");
    for (const unit of names.map((name) => (name.includes(".") ? name : `${name}.service`))) {
      assert.ok(existsSync(this.path(host, `etc/systemd/system/${unit}`)), `${unit} is installed`);
      const now = words.includes("--now");
      const stops = verb === "stop" || verb === "restart" || (verb === "disable" && now);
      const starts = verb === "start" || verb === "restart" || (verb === "enable" && now);
      if (unit.endsWith(".socket")) continue;
      if (unit.endsWith(".timer")) {
        if (starts) this.#timers.add(`${host} ${unit}`);
        continue;
      }
      if (stops) await this.stop(host, unit);
      if (starts) await this.start(host, unit);
    }
  }

  #writeProgram(name: string, script: string): void {
    writeFileSync(join(this.#root, "usr/local", name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  }
}

export async function withSite(body: (site: Site) => Promise<unknown>): Promise<void> {
  await withTemporaryDirectory(async (root) => {
    const ports = new Map<number, number>();
    for (const port of PRINTED_PORTS) ports.set(port, await freePort());
    const site = new Site(root, ports);
    try {
      await body(site);
    } catch (thrown) {
      for (const each of site.processes) console.log(each.describe());
      throw thrown;
    } finally {
      await Promise.all(site.processes.map(async (each) => each.end("SIGKILL")));
    }
  });
}
