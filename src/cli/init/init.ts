/** `paxlock init`: parses the request, changes the generated directories, and prints the next steps. */
import { randomBytes } from "node:crypto";
import { resolve } from "node:path";
import { isHostName, isIpv4, isIpv6, isLoopback } from "../../base/address.ts";
import { present } from "../../base/assert.ts";
import { withoutLogin } from "../../base/hide-login.ts";
import { CLUSTER_NODES_MAX, NODE_ID_MAX } from "../../base/limits.ts";
import { findOption } from "../../config/options.ts";
import { parseValue, quote, toBytes } from "../../config/values.ts";
import { UsageError, warn } from "../output/complain.ts";
import { SUGGESTED_AGENT_PORT } from "../commands/app.ts";
import { INIT_COMMAND, INIT_PORTS } from "../commands/init.ts";
import { ownNumber, splitOptions, type SplitOptions } from "../own-options.ts";
import { NODE_DAYS } from "./certificates.ts";
import { ADMIN_CONF, PROMETHEUS } from "./client-files.ts";
import { addressOn, ADMIN, nodeDirectory, type Cluster, type Member } from "./cluster.ts";
import { CA_STEPS, Deployment } from "./deployment.ts";
import { Directory, shellWord } from "./directory.ts";

type Own = SplitOptions["own"];

interface Request {
  readonly directory: Directory;
  readonly hosts: readonly string[];
  readonly own: Own;
}

interface Action {
  /** The least and the most HOST arguments. */
  readonly hosts: readonly [number, number];
  /** The options that it accepts, other than its own and `--dir`. */
  readonly options?: readonly string[];
  /** Returns the lines to print. */
  readonly run: (request: Request) => Promise<string[]>;
}

const CREATE: Action = {
  hosts: [1, CLUSTER_NODES_MAX],
  options: ["cluster-id", "extra-hosts", ...Object.keys(INIT_PORTS)],
  run: create,
};

/** The other actions, by the option that selects each. */
const ACTIONS: ReadonlyMap<string, Action> = new Map<string, Action>([
  ["add", { hosts: [1, 1], run: changeMembers }],
  ["replace", { hosts: [0, 1], run: changeMembers }],
  ["remove", { hosts: [0, 0], run: changeMembers }],
  ["restore", { hosts: [0, CLUSTER_NODES_MAX], options: ["cluster-id"], run: restore }],
  ["renew", { hosts: [0, 0], options: ["extra-hosts"], run: renew }],
  ["ca", { hosts: [0, 0], run: replaceAuthority }],
]);

export async function init(argv: readonly string[]): Promise<void> {
  process.stdout.write(await runInit(argv));
}

/** Returns the text for the user. */
export async function runInit(argv: readonly string[]): Promise<string> {
  const { own, operands } = splitOptions(argv, INIT_COMMAND);
  const [
    name,
    {
      hosts: [least, most],
      options = [],
      run,
    },
  ] = [...ACTIONS].find(([each]) => own.has(each)) ?? ["", CREATE];
  const command = name === "" ? "paxlock init" : `paxlock init --${name}`;
  const stray = [...own.keys()].find((each) => ![name, "dir", ...options].includes(each));
  if (stray !== undefined) throw new UsageError(`--${stray} cannot be used with ${command}`);
  if (operands.length < least) throw new UsageError('the HOST is missing; see "paxlock help init"');
  if (operands.length > most) {
    throw new UsageError(`${command} takes ${most === 0 ? "no" : `at most ${most}`} HOST`);
  }
  const lines = await run({
    directory: new Directory(own.get("dir")),
    hosts: operands.map((text, index) => hostOf(text, `HOST ${index + 1}`)),
    own,
  });
  return `${lines.join("\n")}\n`;
}

async function create({ directory, hosts, own }: Request): Promise<string[]> {
  const ports = Object.entries(INIT_PORTS).map(
    ([name, otherwise]) =>
      [name, ownNumber(own, { name, min: 1_024, max: 65_535, otherwise })] as const,
  );
  const twice = repeated(ports.map(([, port]) => port));
  if (twice !== undefined) throw new UsageError(`port ${twice} is used twice`);
  const cluster = checked({
    id: clusterId(own),
    ports: Object.fromEntries(ports) as Cluster["ports"],
    extraHosts: extraHosts(own) ?? [],
    ...numbered(hosts),
  });
  await Deployment.create(directory, cluster);
  return [
    `Wrote the files of cluster ${cluster.id}. Keep ${directory.path(ADMIN)} secret, and back it up.`,
    ...installSteps(directory, cluster.members, " --bootstrap"),
    "",
    "Then create each application with its own port, and the user for monitoring:",
    `  export PAXLOCK_CONFIG=${shellWord(resolve(directory.path(`${ADMIN}/${ADMIN_CONF}`)))}`,
    `  paxlock app create NAME --agent-port ${SUGGESTED_AGENT_PORT}${directory.option}`,
    `  paxlock call < ${directory.shellPath(`${PROMETHEUS}/create-user.txt`)}`,
  ];
}

async function changeMembers({ directory, hosts, own }: Request): Promise<string[]> {
  const deployment = new Deployment(directory);
  const { cluster } = deployment;
  const old = memberOf(cluster, own.get("replace") ?? own.get("remove"));
  const host = own.has("remove") ? undefined : (hosts[0] ?? old?.host);
  const added = host === undefined ? [] : [{ id: cluster.lastNodeId + 1, host }];
  const members =
    old === undefined
      ? [...cluster.members, ...added]
      : cluster.members.flatMap((each) => (each === old ? added : [each]));
  if (members.length === added.length) {
    throw new UsageError(
      "the cluster has no other node; add one first, or restore a backup with --restore",
    );
  }
  await deployment.change(
    checked({ ...cluster, members, lastNodeId: cluster.lastNodeId + added.length }),
    "join",
  );
  const verb = ["add", "replace", "remove"].find((each) => own.has(each));
  const words = [
    ...(old === undefined ? [] : [old.id]),
    ...added.flatMap((each) => [each.id, shellWord(addressOn(cluster, each, "peer-port"))]),
  ];
  return [
    `The files now list nodes ${members.map(({ id }) => id).join(", ")}.`,
    ...installSteps(directory, added),
    "",
    "Change the cluster with:",
    `  paxlock member ${verb} ${words.join(" ")}`,
    ...(host === old?.host ? [] : clientSteps(deployment, "addresses")),
  ];
}

async function restore({ directory, hosts, own }: Request): Promise<string[]> {
  const deployment = new Deployment(directory);
  const { cluster } = deployment;
  const id = clusterId(own);
  if (id === cluster.id || directory.has(`retired/${id}`)) {
    throw new UsageError("--cluster-id must differ from that of every earlier cluster");
  }
  const next = checked({
    ...cluster,
    id,
    ...numbered(hosts.length > 0 ? hosts : cluster.members.map(({ host }) => host)),
  });
  await deployment.change(next, "restore");
  return [
    `Wrote the files of cluster ${id}, which serves no keys until a backup is restored.`,
    "First stop all old nodes, and move their /var/lib/paxlock away.",
    ...installSteps(directory, next.members, " --bootstrap"),
    "",
    "Then load the backup, with the longest lease that any client uses:",
    "  paxlock restore FILE --hold 60s",
    ...(hosts.length === 0 ? [] : clientSteps(deployment, "addresses")),
  ];
}

async function renew({ directory, own }: Request): Promise<string[]> {
  const deployment = new Deployment(directory);
  await deployment.renew(extraHosts(own));
  return [
    `Issued certificates for ${NODE_DAYS} days.`,
    ...installSteps(directory, deployment.cluster.members),
  ];
}

async function replaceAuthority({ directory, own }: Request): Promise<string[]> {
  const step = CA_STEPS.find((each) => each === own.get("ca"));
  if (step === undefined) throw new UsageError(`--ca takes one of ${CA_STEPS.join(", ")}`);
  const deployment = new Deployment(directory);
  await deployment.replaceAuthority(step);
  const done = {
    add: "Created a new CA. Every ca.pem now trusts the old and the new one.",
    switch: "Issued certificates from the new CA.",
    drop: "Every ca.pem now trusts only the new CA.",
  };
  const next = CA_STEPS[CA_STEPS.indexOf(step) + 1];
  return [
    done[step],
    ...installSteps(directory, deployment.cluster.members),
    ...(step === "switch" ? [] : clientSteps(deployment, "ca.pem")),
    ...(next === undefined
      ? []
      : ["", `Only after all of that, run: paxlock init --ca ${next}${directory.option}`]),
  ];
}

function installSteps(directory: Directory, members: readonly Member[], option = ""): string[] {
  const steps = members.map((member) => {
    const [name, { host }] = [nodeDirectory(member), member];
    const remote = isIpv6(host) ? `'[${host}]:'` : `${host}:`;
    return `  scp -r ${directory.shellPath(name)} ${remote} && ssh -t ${host} sudo sh ${name}/install.sh${option}`;
  });
  return steps.length === 0 ? [] : ["", "Install each node's directory on its machine:", ...steps];
}

function clientSteps({ clients }: Deployment, change: "addresses" | "ca.pem"): string[] {
  return [
    "",
    `Give all clients the new ${change}, and install these again: ${clients.join(", ")}`,
    ...(change === "addresses"
      ? ["An agent with follow-nodes finds the nodes of a running cluster without this."]
      : []),
  ];
}

function numbered(hosts: readonly string[]): Pick<Cluster, "members" | "lastNodeId"> {
  return {
    members: hosts.map((host, index) => ({ id: index + 1, host })),
    lastNodeId: hosts.length,
  };
}

function checked(cluster: Cluster): Cluster {
  const { members, lastNodeId } = cluster;
  const twice = repeated(members.map(({ host }) => host));
  if (twice !== undefined)
    throw new UsageError(`${twice} would have two nodes; give each node its own machine`);
  if (members.length > CLUSTER_NODES_MAX || lastNodeId > NODE_ID_MAX) {
    throw new UsageError(
      `a cluster has at most ${CLUSTER_NODES_MAX} nodes, and ${NODE_ID_MAX} in its lifetime`,
    );
  }
  const local = members.filter(({ host }) => host === "localhost" || isLoopback(host));
  if (local[0] !== undefined && local.length < members.length)
    warn(`warning: nodes on other machines cannot reach ${local[0].host}`);
  if (members.length < 3) warn("warning: a cluster needs three nodes to survive the loss of one");
  return cluster;
}

function repeated<Item>(items: readonly Item[]): Item | undefined {
  return items.find((item, index) => items.indexOf(item) !== index);
}

function memberOf({ members }: Cluster, text: string | undefined): Member | undefined {
  const member = members.find(({ id }) => String(id) === text);
  if (text === undefined || member !== undefined) return member;
  const known = members.map(({ id, host }) => `${id} (${host})`).join(", ");
  throw new UsageError(`there is no node ${quote(text)}; the nodes are ${known}`);
}

/** `place` names the argument if its text may contain a password. */
function hostOf(text: string, place: string): string {
  const host = text
    .toLowerCase()
    .replace(/^\[(.*)\]$/, "$1")
    .replace(/\.$/, "");
  const isIpv6Host = isIpv6(host) && !host.includes("%");
  const canonical = isIpv6Host ? new URL(`http://[${host}]`).hostname.slice(1, -1) : host;
  const isHost = isIpv6Host || isIpv4(host) || isHostName(host);
  if (isHost && canonical !== "0.0.0.0" && canonical !== "::") return canonical;
  const name = withoutLogin(text) === text ? quote(text) : place;
  const hint = text.includes(",") ? "; separate the hosts with spaces" : "";
  throw new UsageError(
    `${name} is not a machine's IP address or ASCII host name, without a user or port${hint}`,
  );
}

function extraHosts(own: Own): string[] | undefined {
  return own
    .get("extra-hosts")
    ?.split(",")
    .map((text) => text.trim())
    .filter((text) => text !== "")
    .map((text, index) => hostOf(text, `host ${index + 1} of --extra-hosts`));
}

/** The default is random, so that nodes of an earlier cluster at the same addresses cannot take part. */
function clusterId(own: Own): string {
  const id = own.get("cluster-id") ?? `paxlock-${randomBytes(3).toString("hex")}`;
  const parsed = parseValue(present(findOption("cluster-id"), "the option exists"), toBytes(id));
  if (parsed.ok && /^\w/.test(id)) return id;
  throw new UsageError(
    `--cluster-id ${parsed.ok ? "must start with a letter or digit" : parsed.problem}`,
  );
}
