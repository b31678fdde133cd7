/** `paxlock check`: runs the startup checks that need neither a port nor the lock on the data directory. */
import { X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import { parseEndpoint } from "../base/address.ts";
import { errorMessage } from "../base/error-message.ts";
import type { Configuration } from "../config/configuration.ts";
import { checkDirectory } from "../node/bootstrap.ts";
import { loadTls } from "../node/client-ports.ts";
import { loadPeerIdentity } from "../node/cluster.ts";
import { expectedIdentity, storageError } from "../node/data-folder.ts";
import { checkPeerPort } from "../node/peer-port.ts";
import { StartError } from "../node/start-error.ts";
import { checkExpected } from "../storage/folder.ts";
import { DATA_FILE, type FolderMeta } from "../storage/format.ts";
import { readFolderIdentity } from "../storage/read-only.ts";
import { CommandFailed, UsageError, warn } from "./output/complain.ts";
import { CHECK_COMMAND } from "./commands/check.ts";
import { splitOptions } from "./own-options.ts";
import { loadNodeConfiguration } from "./serve.ts";

function warning(text: string): void {
  warn(`warning: ${text}`);
}

export async function check(argv: readonly string[]): Promise<void> {
  const configuration = loadNodeConfiguration(splitOptions(argv, CHECK_COMMAND).serve);
  const { ignoredLines, warnings } = configuration;
  if (ignoredLines.length > 0) warning(`these directives are ignored: ${ignoredLines.join(", ")}`);
  warnings.forEach(warning);
  try {
    await checkPeerPort(configuration, loadTls(configuration, { warn: warning }));
    checkPeerCertificate(configuration);
    checkDirectory(configuration);
    checkIdentity(configuration);
  } catch (thrown) {
    const error = storageError(thrown);
    throw error instanceof StartError ? new CommandFailed(error.message, error.exitCode) : error;
  }
  process.stdout.write("The configuration is valid.\n");
}

/** A node starts with a certificate for another host, but its peers then reject it. */
function checkPeerCertificate(configuration: Configuration): void {
  const { peers, nodeId, peerAddress, peerTls } = configuration;
  const material = loadPeerIdentity(configuration)?.current(warning);
  const own = parseEndpoint(peerAddress || (peers.find(({ id }) => id === nodeId)?.address ?? ""));
  if (material === undefined || !own.ok) return;
  const { host } = own.endpoint;
  const certificate = new X509Certificate(material.cert);
  const match = isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host);
  if (match !== undefined) return;
  throw new UsageError(
    `--peer-tls-cert ${peerTls?.cert} does not name ${host}, at which the peers reach this node; it names ${certificate.subjectAltName ?? "no address"}`,
  );
}

function checkIdentity(configuration: Configuration): void {
  const { directory } = configuration;
  if (!existsSync(join(directory, DATA_FILE))) return;
  let meta: FolderMeta;
  try {
    ({ meta } = readFolderIdentity(directory));
  } catch (thrown) {
    // A running node may be rewriting its files, so this does not prove that they are damaged.
    warning(`the data directory could not be checked: ${errorMessage(thrown as Error)}`);
    return;
  }
  checkExpected(meta, { directory, expect: expectedIdentity(configuration) });
}
