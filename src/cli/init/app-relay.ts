/** The `--relay` options of `paxlock app create`. */
import { RELAY_FILES } from "../../config/file-directives.ts";
import { relayTargetOf } from "../agent/relay-target.ts";
import { redisTls } from "../import/source-address.ts";
import { CommandFailed } from "../output/complain.ts";
import { AGENT_CONF } from "./agent-units.ts";
import { appDirectory } from "./client-files.ts";
import { shellWord, type Directory } from "./directory.ts";
import {
  RELAY_FILE_NAMES,
  RELAY_SECRET_KEYS,
  relayFileDirectives,
  type Relay,
} from "./relay-files.ts";

/** Reads the relay's files. Throws a `UsageError` if the agent would reject an option. */
export function requestedRelay(own: ReadonlyMap<string, string>): Relay | undefined {
  const target = relayTargetOf(own);
  if (target === null) return undefined;
  const { address, db, tls } = target;
  const url = `redis${tls === undefined ? "" : "s"}://${address}${db === 0 ? "" : `/${db}`}`;
  const { ca, cert, key } = redisTls(RELAY_FILES, own, "");
  const files = RELAY_FILES.flatMap((directive, index) => {
    const pem = [ca, cert, key][index];
    return typeof pem === "string" ? [[RELAY_FILE_NAMES[directive], pem] as const] : [];
  });
  return { url, files: Object.fromEntries(files) };
}

/** An existing directory is never changed, and an agent without the relay would not exclude the holders in Redis. */
export function requireRelay(directory: Directory, name: string, relay: Relay): void {
  const files = appDirectory(name);
  const read = (file: string): string =>
    directory.has(`${files}/${file}`) ? directory.read(`${files}/${file}`) : "";
  const hasUrl = /^\s*relay\s+["']?([^\s"']+)/im.exec(read(AGENT_CONF))?.[1] === relay.url;
  if (hasUrl && Object.entries(relay.files).every(([file, text]) => read(file) === text)) return;
  throw new CommandFailed(
    hasUrl
      ? `${directory.path(files)} has other files for this relay; replace them there, and install the directory again`
      : `${directory.path(files)} already exists without this relay; choose another NAME, or, if no application uses it yet, delete that directory and run: paxlock call ACL DELUSER ${name}`,
  );
}

/** The lines that lead to `paxlock migrate prepare`. */
export function prepareAdvice(
  directory: Directory,
  name: string,
  tenant: string,
  relay: Relay,
): string[] {
  const options = relayFileDirectives(relay).map(
    ([directive, file]) =>
      ` --${directive.replace("relay", "source")} ${directory.shellPath(`${appDirectory(name)}/${file}`)}`,
  );
  return [
    "The agent refuses requests until you prepare the migration, with the key prefixes of all its locks:",
    `  paxlock migrate prepare ${tenant} ${shellWord(relay.url)}${options.join("")} --match 'PREFIX:*'`,
    "If Redis needs a login, add an administrator's name to the URL, and give --source-password-file.",
  ];
}

/** The options of `helm upgrade` that give the sidecar the same relay, and the commands that must precede it. */
export function helmRelay(
  directory: Directory,
  name: string,
  secret: string,
  relay: Relay,
): { readonly commands: string; readonly options: string } {
  const value = `apps.${name}.relay`;
  const url = ` --set ${value}.url=${shellWord(relay.url)}`;
  const sources = Object.entries(RELAY_SECRET_KEYS).flatMap(([file, key]) =>
    file in relay.files
      ? [` --from-file=${key}=${directory.shellPath(`${appDirectory(name)}/${file}`)}`]
      : [],
  );
  if (sources.length === 0) return { commands: "", options: url };
  return {
    commands: `  kubectl create secret generic ${secret}${sources.join("")}\n`,
    options: `${url} --set ${value}.secret=${secret}`,
  };
}
