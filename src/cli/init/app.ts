/** `paxlock app create`: creates an application's tenant and user, and the directory of its agent. */
import { realpathSync } from "node:fs";
import { dirname } from "node:path";
import type { IdentityReply } from "../../admin/replies.ts";
import { readStatus } from "../../admin/status.ts";
import { formatEndpoint } from "../../base/address.ts";
import { addressOf, targetOf } from "../connection/target.ts";
import { findPodAt } from "../kubernetes/members.ts";
import { CommandFailed, UsageError, warn } from "../output/complain.ts";
import { APP_AGENT_PORT, APP_COMMAND, APP_LIMITS, SUGGESTED_AGENT_PORT } from "../commands/app.ts";
import { loadProcessConfiguration, ownNumber, splitOptions } from "../own-options.ts";
import { AGENT_CONF, IDENTITY_DIRECTIVE } from "./agent-units.ts";
import { helmRelay, prepareAdvice, requestedRelay, requireRelay } from "./app-relay.ts";
import {
  APP_NAME,
  appDirectory,
  appFiles,
  appRules,
  appUrl,
  newPassword,
  passwordRule,
  PROMETHEUS,
  TENANT_FILE,
  URL_FILE,
  withIdentity,
} from "./client-files.ts";
import { ADMIN, CLUSTER_FILE } from "./cluster.ts";
import { Directory } from "./directory.ts";
import type { Relay } from "./relay-files.ts";
import {
  acceptsPassword,
  identityOf,
  readPassword,
  userField,
  withRequests,
  type Request,
} from "./users.ts";

const VALID_NAME = new RegExp(`^${APP_NAME}$`);

export async function app(argv: readonly string[]): Promise<void> {
  const options = splitOptions(argv, APP_COMMAND);
  const { own, operands } = options;
  const [action, name = ""] = operands;
  if (action !== "create" || name === "") throw new UsageError("usage: paxlock app create NAME");
  if (!VALID_NAME.test(name) || name === "default" || name === PROMETHEUS) {
    throw new UsageError(
      `the NAME must be up to 64 letters, digits, dashes and underscores, and neither default nor ${PROMETHEUS}`,
    );
  }
  const agentPort = ownNumber(own, {
    name: "agent-port",
    min: 1_024,
    max: 65_535,
    otherwise: APP_AGENT_PORT,
  });
  const relay = requestedRelay(own);
  const configuration = loadProcessConfiguration(options.serve);
  const { endpoints, tls } = targetOf(options, configuration);
  const addresses = endpoints.map(
    (each) => `${tls === undefined ? "" : "rediss://"}${formatEndpoint(each)}`,
  );
  const ca = typeof tls?.ca === "string" ? tls.ca : null;
  const [directory, files] = [new Directory(own.get("dir")), appDirectory(name)];
  const isNew = !directory.has(files);
  const password = isNew ? newPassword() : readPassword(directory, files);
  const tenant = tenantOf(directory, name, own.get("tenant"));
  if (!isNew && relay !== undefined) requireRelay(directory, name, relay);

  const createUser = async (request: Request): Promise<void> => {
    const accepts = await acceptsPassword(request, name, password);
    if (accepts === false) {
      throw new CommandFailed(
        `the user ${name} already exists with another password; choose another name, or first run: paxlock call ACL DELUSER ${name}`,
      );
    }
    if (accepts === true && own.has("tenant")) await requireTenant(request, name, tenant);
    if (accepts === null && tenant !== name && (await statefulSetOf(request)) !== undefined) {
      throw new CommandFailed(
        "the Helm chart gives each application its own tenant; to share locks on Kubernetes, use one application's Secret in all their sidecars",
      );
    }
    // The password is stored before the cluster gets it, so that an interrupted command can be repeated.
    if (!directory.has(files)) {
      directory.create(files, {
        ...appFiles({ name, password, addresses, ca, agentPort, relay }),
        ...(tenant !== name && { [TENANT_FILE]: `${tenant}\n` }),
      });
    }
    if (accepts === true) return;
    // An existing tenant keeps its limits.
    const isNewTenant = (await request("TENANT", "GET", tenant)) === null;
    await request("TENANT", "SET", tenant, ...(isNewTenant ? APP_LIMITS.split(" ") : []));
    if (isNewTenant && isNew && tenant !== name)
      warn(`the tenant ${tenant} is new, so ${name} does not yet share locks with any application`);
    await request("ACL", "SETUSER", name, "on", passwordRule(password), ...appRules(tenant));
  };
  let cluster: IdentityReply | undefined;
  let statefulSet: string | undefined;
  let isOpen: boolean | undefined;
  await withRequests(addressOf(options), async (request) => {
    await createUser(request);
    // A new cluster has its identity only after its first write.
    cluster = await identityOf(request);
    statefulSet = await statefulSetOf(request);
    const flags = await userField(request, "default", "flags");
    isOpen = Array.isArray(flags) && flags.includes("on") && flags.includes("nopass");
  });

  const path = directory.path(files);
  const port = configuredPort(directory, files);
  const hasNewIdentity = recordIdentity(directory, files, cluster, addresses);
  const nextSteps = relay === undefined ? [] : prepareAdvice(directory, name, tenant, relay);
  if (statefulSet !== undefined) {
    const advice = kubernetesAdvice(directory, name, statefulSet, relay);
    process.stdout.write(`${[advice, ...nextSteps].join("\n")}\n`);
    return;
  }
  const done = isNew
    ? `Created the application ${name}${tenant === name ? "" : ` in the tenant ${tenant}`}.`
    : `The agent of ${name} now has this cluster's identity.`;
  const lines =
    isNew || hasNewIdentity
      ? [
          `${done} Install ${path} on each of its machines:`,
          `  scp -r ${directory.shellPath(files)} HOST: && ssh -t HOST sudo sh ${files}/install.sh`,
        ]
      : [`The cluster has the application ${name}. ${path} already existed, and is unchanged.`];
  if (isNew)
    lines.push(
      `The application then connects to ${appUrl(name, "PASSWORD", port)}. The complete URL is in ${directory.path(`${files}/${URL_FILE}`)}.`,
      ...portAdvice(directory, files),
    );
  process.stdout.write(`${[...lines, ...nextSteps].join("\n")}\n`);
  if (own.has("agent-port") && port !== agentPort)
    warn(
      `warning: the agent keeps port ${port}; change it in ${directory.path(`${files}/${AGENT_CONF}`)}`,
    );
  if (isNew && addresses.length === 1) {
    warn(
      `warning: the agent knows only one node, so it ${tls === undefined ? "cannot fail over" : "needs that node at its first start"}; list any others in ${directory.path(`${files}/${AGENT_CONF}`)}`,
    );
  }
  if (isNew && isOpen === true)
    warn(
      "warning: the user default has no password, so a client without a login is an administrator",
    );
  warnIfMisplaced(directory, files, configuration.configFile);
}

/** The directory decides, so that a command that is repeated after a restore cannot separate applications that share locks. */
function tenantOf(directory: Directory, name: string, given: string | undefined): string {
  if (given !== undefined && !VALID_NAME.test(given))
    throw new UsageError("--tenant must be up to 64 letters, digits, dashes and underscores");
  const files = appDirectory(name);
  if (!directory.has(files)) return given ?? name;
  const file = `${files}/${TENANT_FILE}`;
  const recorded = directory.has(file) ? directory.read(file).trim() : name;
  if (!VALID_NAME.test(recorded))
    throw new CommandFailed(`${directory.path(file)} does not contain the name of a tenant`);
  if ((given ?? recorded) === recorded) return recorded;
  throw new CommandFailed(
    `${directory.path(files)} belongs to the tenant ${recorded}, and moving it could grant its locks twice; choose another NAME`,
  );
}

async function requireTenant(request: Request, name: string, tenant: string): Promise<void> {
  if ((await userField(request, name, "tenant")) === tenant) return;
  throw new CommandFailed(
    `the user ${name} already exists outside the tenant ${tenant}, and moving it could grant its locks twice; choose another NAME`,
  );
}

/** Returns undefined unless the nodes are pods. The user may lack the permission for PAXOS.STATUS. */
async function statefulSetOf(request: Request): Promise<string | undefined> {
  const status = readStatus(await request("PAXOS.STATUS").catch(() => null));
  return findPodAt(status?.nodes[0]?.address ?? "")?.set;
}

function kubernetesAdvice(
  directory: Directory,
  name: string,
  statefulSet: string,
  relay: Relay | undefined,
): string {
  const prefix = name.toLowerCase().replaceAll("_", "-");
  const path = directory.shellPath(appDirectory(name));
  const { commands, options } =
    relay === undefined
      ? { commands: "", options: "" }
      : helmRelay(directory, name, `${prefix}-relay`, relay);
  return `The cluster has the application ${name}, and runs on Kubernetes. Hand the application over to the Helm chart:
  kubectl create secret generic ${prefix}-password --from-file=${path}/password
${commands}  helm upgrade RELEASE docker/helm --reset-then-reuse-values --set apps.${name}.passwordSecret=${prefix}-password${options}
Its sidecar then uses the Secret ${prefix}-${statefulSet}. The chart can also create an application by itself: see docs/kubernetes.md.`;
}

/** Writes the cluster's identity to the agent's configuration, and returns true if that has changed it. */
function recordIdentity(
  directory: Directory,
  files: string,
  cluster: IdentityReply | undefined,
  addresses: readonly string[],
): boolean {
  const file = `${files}/${AGENT_CONF}`;
  if (cluster === undefined || cluster.identity === "" || !directory.has(file)) return false;
  const text = directory.read(file);
  if ([cluster.identity, ...cluster.predecessors].some((each) => text.includes(each))) return false;
  // The command may have been given the addresses of a drill, or of the wrong cluster.
  const listed = /^\s*address\s+(.*)/im.exec(text)?.[1]?.split(/[\s,"']+/) ?? [];
  if (!addresses.some((address) => listed.includes(address))) {
    warn(
      `warning: ${directory.path(file)} lists none of this cluster's addresses; if it is meant for this cluster, set "${IDENTITY_DIRECTIVE} ${cluster.identity}" there`,
    );
    return false;
  }
  directory.update(files, { [AGENT_CONF]: withIdentity(text, cluster.identity) });
  return true;
}

function configuredPort(directory: Directory, files: string): number {
  const file = `${files}/${AGENT_CONF}`;
  const text = directory.has(file) ? directory.read(file) : "";
  return Number(/^\s*port\s+["']?(\d+)/im.exec(text)?.[1] ?? APP_AGENT_PORT);
}

/** Suggests a free port if the application shares its port with Redis or with another application. */
function portAdvice(directory: Directory, files: string): string[] {
  const others = directory
    .list(new RegExp(`^${appDirectory(APP_NAME)}$`))
    .filter((each) => each !== files);
  const users = new Map(others.map((each) => [configuredPort(directory, each), each]));
  const rival = users.set(APP_AGENT_PORT, "Redis").get(configuredPort(directory, files));
  if (rival === undefined) return [];
  let free = SUGGESTED_AGENT_PORT;
  while (users.has(free)) free += 1;
  return [
    `${rival} has the same port. To give this application its own, first set "port ${free}" in ${directory.path(`${files}/${AGENT_CONF}`)}, and the same port in ${directory.path(`${files}/${URL_FILE}`)}.`,
  ];
}

/** `paxlock init` gives a new CA and new addresses only to the applications in its own directory. */
function warnIfMisplaced(directory: Directory, files: string, configFile: string): void {
  if (configFile === "") return;
  const home = new Directory(dirname(dirname(configFile)));
  if (!home.has(`${ADMIN}/${CLUSTER_FILE}`)) return;
  if (realpathSync(home.path(".")) === realpathSync(directory.path("."))) return;
  warn(
    `warning: move ${directory.path(files)} to ${home.path(".")}, or paxlock init will not update its CA and addresses`,
  );
}
