/** Runs the commands of `../driver.ts` with one `paxlock exec` per job. Its arguments make Node run `paxlock`. */
import { spawn, type ChildProcessWithoutNullStreams } from "node:child_process";
import { createInterface } from "node:readline";

const WORK = `echo granted $PAXLOCK_TOKEN; while read -r line && [ "$line" = check ]; do echo checked held; done`;
const OUTCOMES = new Map([
  [0, "released"],
  [69, "unavailable"],
  [73, "not-acquired"],
  [75, "lost"],
]);

const clients = new Map<string, readonly string[]>();
const jobs = new Map<string, ChildProcessWithoutNullStreams>();
let tls: string[] = [];

function start(job: string, [client = "", key = "", waitMs = ""]: readonly string[]): void {
  const exec = [
    "exec",
    ...(clients.get(client) ?? []),
    // By default, a third of a short lease is reserved for stopping the job. The libraries reserve nothing.
    "--kill-after=100",
    "--wait",
    waitMs,
    key,
    "--",
    "sh",
    "-c",
    WORK,
  ];
  // A job must not outlive this process, which the test ends with SIGKILL.
  const child = spawn("setpriv", [
    "--pdeathsig=KILL",
    process.execPath,
    ...process.argv.slice(2),
    ...exec,
  ]);
  jobs.set(job, child);
  let stderr = "";
  createInterface(child.stdout).on("line", (line) => console.log(`${job} ${line}`));
  createInterface(child.stderr).on("line", (line) => (stderr += `${line} `));
  child.stdin.on("error", (error) => console.error(job, error.message));
  child.on("close", (code) => {
    if (code !== 0) console.log(`${job} failed ${stderr}`);
    console.log(
      `${job} ended ${child.killed ? "cancelled" : (OUTCOMES.get(code ?? -1) ?? stderr)}`,
    );
  });
}

for await (const line of createInterface({ input: process.stdin })) {
  const [command = "", name = "", ...args] = line.split(" ");
  if (command === "tls") {
    const identity = args.flatMap((path) => [
      `--tls-cert-file=${path}.pem`,
      `--tls-key-file=${path}.key`,
    ]);
    tls = [`--tls-ca-cert-file=${name}.pem`, ...identity];
  } else if (command === "client") {
    clients.set(name, ["--ttl", args[0] ?? "", "--address", args.slice(1).join(","), ...tls]);
  } else if (command === "acquire") start(name, args);
  else if (command === "cancel") jobs.get(name)?.kill();
  else jobs.get(name)?.stdin.write(`${command}\n`);
}
process.exit(0);
