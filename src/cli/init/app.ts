/** `paxlock app create`: creates an application's tenant and user, and the directory of its agent. */
import { formatEndpoint } from "../../base/address.ts";
import { addressOf, targetOf } from "../connection/target.ts";
import { CommandFailed, UsageError } from "../output/complain.ts";
import { APP_AGENT_PORT, APP_COMMAND, APP_LIMITS } from "../own-commands.ts";
import { ownNumber, splitOptions } from "../own-options.ts";
import {
  APP_NAME,
  appDirectory,
  appFiles,
  newPassword,
  passwordRule,
  PROMETHEUS,
} from "./client-files.ts";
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
  const { endpoints, tls } = targetOf(options);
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
        `  scp -r ${path} HOST: && ssh -t HOST sudo sh ${files}/install.sh`,
        `The application then connects to redis://localhost:${agentPort}.`,
      ]
    : [`The cluster has the application ${name}. ${path} already existed, and is unchanged.`];
  process.stdout.write(`${lines.join("\n")}\n`);
}
