/** `paxlock app create`: creates an application's tenant and user, and the directory of its agent. */
import { realpathSync } from "node:fs";
import { dirname } from "node:path";
import { formatEndpoint } from "../../base/address.ts";
import { addressOf, targetOf } from "../connection/target.ts";
import { CommandFailed, UsageError, warn } from "../output/complain.ts";
import { APP_AGENT_PORT, APP_COMMAND, APP_LIMITS } from "../own-commands.ts";
import { loadProcessConfiguration, ownNumber, splitOptions } from "../own-options.ts";
import {
  AGENT_CONF,
  APP_NAME,
  appDirectory,
  appFiles,
  newPassword,
  passwordRule,
  PROMETHEUS,
} from "./client-files.ts";
import { ADMIN, CLUSTER_FILE } from "./cluster.ts";
import { Directory } from "./directory.ts";
import { acceptsPassword, readPassword, withRequests } from "./users.ts";

export async function app(argv: readonly string[]): Promise<void> {
  const options = splitOptions(argv, APP_COMMAND);
  const { own, operands } = options;
  const [action, name = ""] = operands;
  if (action !== "create" || name === "") throw new UsageError("usage: paxlock app create NAME");
  if (!new RegExp(`^${APP_NAME}$`).test(name) || name === "default" || name === PROMETHEUS) {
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
  const configuration = loadProcessConfiguration(options.serve);
  const { endpoints, tls } = targetOf(options, configuration);
  const addresses = endpoints.map(
    (each) => `${tls === undefined ? "" : "rediss://"}${formatEndpoint(each)}`,
  );
  const ca = typeof tls?.ca === "string" ? tls.ca : null;
  const [directory, files] = [new Directory(own.get("dir")), appDirectory(name)];
  const isNew = !directory.has(files);
  const password = isNew ? newPassword() : readPassword(directory, files);

  await withRequests(addressOf(options), async (request) => {
    const accepts = await acceptsPassword(request, name, password);
    if (accepts === false) {
      throw new CommandFailed(
        `the user ${name} already exists with another password; choose another name, or first run: paxlock call ACL DELUSER ${name}`,
      );
    }
    // The password is stored before the cluster gets it, so that an interrupted command can be repeated.
    if (!directory.has(files))
      directory.create(files, appFiles({ name, password, addresses, ca, agentPort }));
    if (accepts === true) return;
    // An existing tenant keeps its limits.
    const limits = (await request("TENANT", "GET", name)) === null ? APP_LIMITS.split(" ") : [];
    await request("TENANT", "SET", name, ...limits);
    await request(
      "ACL",
      "SETUSER",
      name,
      "on",
      passwordRule(password),
      "~*",
      "&*",
      "+@all",
      `tenant=${name}`,
    );
  });

  const path = directory.path(files);
  const lines = isNew
    ? [
        `Created the application ${name}. Install ${path} on each of its machines:`,
        `  scp -r ${directory.shellPath(files)} HOST: && ssh -t HOST sudo sh ${files}/install.sh`,
        `The application then connects to redis://localhost:${agentPort}.`,
      ]
    : [`The cluster has the application ${name}. ${path} already existed, and is unchanged.`];
  process.stdout.write(`${lines.join("\n")}\n`);
  if (isNew && addresses.length === 1) {
    warn(
      `warning: the agent knows only one node, so it cannot fail over; list any others in ${directory.path(`${files}/${AGENT_CONF}`)}`,
    );
  }
  warnIfMisplaced(directory, files, configuration.configFile);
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
