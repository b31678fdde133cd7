/** `paxlock password`: changes a generated password in two steps, between which the old and the new one both work. */
import { addressOf } from "../connection/target.ts";
import { CommandFailed, UsageError, warn } from "../output/complain.ts";
import { PASSWORD_COMMAND } from "../commands/password.ts";
import { splitOptions } from "../own-options.ts";
import {
  appDirectory,
  newPassword,
  passwordFiles,
  passwordRule,
  PROMETHEUS,
  URL_FILE,
} from "./client-files.ts";
import { ADMIN, nodeDirectory, readCluster } from "./cluster.ts";
import { Directory } from "./directory.ts";
import { checkAgents } from "./old-passwords.ts";
import { acceptsPassword, readPassword, withRequests } from "./users.ts";

export async function password(argv: readonly string[]): Promise<void> {
  const options = splitOptions(argv, PASSWORD_COMMAND);
  const [user = ""] = options.operands;
  const directory = new Directory(options.own.get("dir"));
  // The administrator's copy changes last, so it is the current password only once all the others have it.
  const nodes = user === "default" ? readCluster(directory).members.map(nodeDirectory) : [];
  const own = user === "default" ? ADMIN : user === PROMETHEUS ? PROMETHEUS : appDirectory(user);
  if (!directory.has(own)) {
    throw new CommandFailed(
      `${directory.path(own)} does not exist; the USER must be default, ${PROMETHEUS} or an application in this directory or --dir`,
    );
  }
  const current = readPassword(directory, own);
  const dropsOld = options.own.has("drop-old");
  const isForced = options.own.has("force");
  if (isForced && !dropsOld) throw new UsageError("--force needs --drop-old");
  const stale = nodes.find((name) => readPassword(directory, name) !== current);
  if (dropsOld && stale !== undefined) {
    throw new CommandFailed(
      `${directory.path(stale)} has another password; run paxlock password ${user}${directory.option} again`,
    );
  }
  const next = dropsOld ? current : newPassword();

  let warnings: readonly string[] = [];
  await withRequests(addressOf(options), async (request) => {
    const accepts = await acceptsPassword(request, user, current);
    if (accepts === null) throw new CommandFailed(`the cluster has no user ${user}`);
    if (!accepts) {
      throw new CommandFailed(
        `the user ${user} does not have the password in ${directory.path(own)}. If this is the right cluster, run: paxlock call ACL SETUSER ${user} '${passwordRule(current)}'`,
      );
    }
    if (dropsOld && !isForced) warnings = await checkAgents(request, user, current);
    await request("ACL", "SETUSER", user, ...(dropsOld ? ["resetpass"] : []), passwordRule(next));
  });

  for (const text of warnings) warn(`warning: ${text}`);
  if (dropsOld) {
    process.stdout.write(`The user ${user} now has only its newest password.\n`);
    return;
  }
  for (const name of [...nodes, own]) directory.update(name, passwordFiles(user, next));
  const changed = (nodes.length > 0 ? nodes : [own]).map((name) => directory.path(name));
  let step = `Install ${changed.join(", ")} again`;
  const url = `${own}/${URL_FILE}`;
  if (directory.has(url)) {
    directory.update(own, { [URL_FILE]: directory.read(url).replace(/:[^:@/]*@/, `:${next}@`) });
    step = `Restart the application with the URL in ${directory.path(url)}`;
  }
  process.stdout.write(
    `The user ${user} now also has a new password. ${step}, and then run:\n` +
      `  paxlock password ${user} --drop-old${directory.option}\n`,
  );
}
