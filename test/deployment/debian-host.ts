/** A minimal Debian system, with its own processes and only a loopback network. */
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { cached, output } from "../sdk/projects.ts";
import { ManagedProcess, type SpawnOptions } from "../support/managed-process.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

const PATH = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

export class DebianHost {
  readonly #root: string;
  readonly #namespaces: string;

  constructor(root: string, { pid }: ManagedProcess) {
    this.#root = root;
    this.#namespaces = `/proc/${pid}/ns`;
  }

  /** Runs a script in `/tmp` as root, and returns its output. Every command must succeed. */
  async run(script: string): Promise<string> {
    return output(this.#shell(script, "root"));
  }

  /** Starts a script in `/tmp` as an unprivileged user. */
  start(script: string): ManagedProcess {
    return new ManagedProcess(this.#shell(script, "nobody"));
  }

  /** Returns the command that runs a program of the test's machine in the host's network. */
  client(...command: readonly string[]): SpawnOptions {
    return {
      command: "nsenter",
      args: [`--net=${this.#namespaces}/net`, ...command],
      env: { PATH },
    };
  }

  #shell(script: string, user: string): SpawnOptions {
    const namespaces = [
      `--mount=${this.#namespaces}/mnt`,
      `--pid=${this.#namespaces}/pid_for_children`,
    ];
    return this.client(
      ...namespaces,
      "chroot",
      `--userspec=${user}`,
      this.#root,
      "sh",
      "-ec",
      `cd /tmp\n${script}`,
    );
  }
}

/** Runs `body` with a new host, whose `/tmp` has a copy of the files in `uploads`. */
export async function withDebianHost(
  uploads: string,
  body: (host: DebianHost) => Promise<void>,
): Promise<void> {
  const image = await cached([fileURLToPath(import.meta.url)], (to) => ({
    command: "unshare",
    args: ["--mount", "debootstrap", "--variant=minbase", "bookworm", join(to, "root")],
    env: { ...process.env, PATH },
  }));
  await withTemporaryDirectory(async (cwd) => {
    const script = `cp -a "$0/root" .; cp -r "$1"/* root/tmp
      mount -t proc proc root/proc; ip link set lo up; echo ready; exec sleep infinity`;
    const init = new ManagedProcess({
      command: "unshare",
      args: ["--net", "--mount", "--pid", "--kill-child", "sh", "-ec", script, image, uploads],
      cwd,
      env: { PATH },
    });
    try {
      await init.until(() => init.stdout === "ready\n", 300_000);
      await body(new DebianHost(join(cwd, "root"), init));
    } finally {
      await init.end("SIGKILL");
    }
  });
}
