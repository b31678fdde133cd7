/**
 * Startup errors that an operator can fix. Each message is one line that states the problem and the remedy.
 *
 * Code that throws one of these errors must leave all files unchanged.
 */
import { formatEndpoint } from "../base/address.ts";

/**
 * `bad-option` is for invalid values that can only be detected at startup. `verdict` means that a peer has barred this
 * node from serving; see `verdict-file.ts`.
 */
export type StartErrorCode =
  | "bad-option"
  | "port-taken"
  | "port-forbidden"
  | "address-not-available"
  | "folder-unwritable"
  | "folder-full"
  | "folder-not-ours"
  | "folder-of-another-cluster"
  | "folder-of-another-node"
  | "folder-has-other-groups"
  | "folder-has-newer-format"
  | "folder-has-older-format"
  | "folder-in-use"
  | "verdict"
  | "bootstrap-forbidden"
  | "folder-damaged";

/** A service manager must not restart a node that has exited with this code. */
export const VERDICT_EXIT_CODE = 78;

/** Other errors exit with 1. */
const EXIT_CODES: Partial<Record<StartErrorCode, number>> = {
  "bad-option": 2,
  verdict: VERDICT_EXIT_CODE,
};

export class StartError extends Error {
  override readonly name = "StartError";
  readonly code: StartErrorCode;
  /** The exit code of the process: never 0. */
  readonly exitCode: number;

  /** `message` is one line: what is wrong, and what to do. */
  constructor(code: StartErrorCode, message: string, options?: ErrorOptions) {
    super(message.replaceAll(/\s*[\r\n]+\s*/g, " "), options);
    this.code = code;
    this.exitCode = EXIT_CODES[code] ?? 1;
  }
}

/**
 * Converts an error of `server.listen` into a {@link StartError}, using the address in the error if it has one. Errors
 * that the environment did not cause, such as an invalid argument, are bugs and are returned unchanged.
 */
export function listenError(
  thrown: unknown,
  asked: {
    readonly address: string;
    readonly port: number;
    /** The option that the error message tells the operator to change. */
    readonly portOption?: string;
    readonly addressOption?: string;
    /** Set if the address is the entry of this node in `--peers`. */
    readonly listedNode?: number;
  },
): unknown {
  const { port, portOption = "--port", addressOption = "--bind" } = asked;
  const address = failedAddress(thrown) ?? asked.address;
  const where = formatEndpoint({ host: address, port });
  const options = { cause: thrown };
  const { listedNode } = asked;
  const otherAddress =
    listedNode === undefined
      ? `choose another with ${addressOption}`
      : `--peers lists it for node ${listedNode}, so correct --node-id or that entry (behind NAT, set ${addressOption})`;
  switch (errorCode(thrown)) {
    case "EADDRINUSE":
      return new StartError(
        "port-taken",
        `${where} is in use by another server, perhaps Redis or another Paxlock node; stop it or ` +
          `choose another port with ${portOption}`,
        options,
      );
    case "EACCES":
    case "EPERM":
      return new StartError(
        "port-forbidden",
        `this user may not listen on ${where}; choose a port of 1024 or above with ${portOption}`,
        options,
      );
    case "EADDRNOTAVAIL":
    case "EAFNOSUPPORT":
    case "EINVAL":
      return new StartError(
        "address-not-available",
        `${address} is not an address of this machine; ${otherAddress}`,
        options,
      );
    case "ENOTFOUND":
    case "EAI_AGAIN":
      return new StartError(
        "address-not-available",
        `cannot resolve the host name ${address}; give an IP address with ${addressOption}`,
        options,
      );
    default:
      return thrown;
  }
}

/**
 * Converts a file system error in the data directory into a {@link StartError}. Errors that the environment did not
 * cause are returned unchanged.
 */
export function folderError(thrown: unknown, directory: string): unknown {
  const options = { cause: thrown };
  const code = errorCode(thrown);
  switch (code) {
    case "EACCES":
    case "EPERM":
    case "EROFS":
    case "ENOENT":
    case "ELOOP":
    case "ENAMETOOLONG":
      return new StartError(
        "folder-unwritable",
        `the data directory ${directory} is not writable (${code}); give this user write ` +
          "permission or choose another directory with --dir",
        options,
      );
    case "ENOTDIR":
    case "EEXIST":
      return new StartError(
        "folder-unwritable",
        `the data directory ${directory} cannot be created: a file is in its place (${code}); ` +
          "choose another directory with --dir",
        options,
      );
    case "ENOSPC":
    case "EDQUOT":
      return new StartError(
        "folder-full",
        `no space is left for the data directory ${directory} (${code}); free some space, or ` +
          "move the directory to a larger disk and update --dir",
        options,
      );
    default:
      return thrown;
  }
}

/** Returns the address in a Node error. For a host name, the property is `hostname`. */
function failedAddress(thrown: unknown): string | undefined {
  if (typeof thrown !== "object" || thrown === null) return undefined;
  if ("address" in thrown && typeof thrown.address === "string") return thrown.address;
  return "hostname" in thrown && typeof thrown.hostname === "string" ? thrown.hostname : undefined;
}

/** Returns the error for a data directory that was opened, but whose first write failed. */
export function folderRefusesWrites(directory: string, reason: Error): StartError {
  return new StartError(
    "folder-unwritable",
    `cannot write to the data directory ${directory} (${reason.message}); free space or ` +
      "repair the disk, or choose another directory with --dir",
    { cause: reason },
  );
}

function errorCode(thrown: unknown): string {
  return typeof thrown === "object" &&
    thrown !== null &&
    "code" in thrown &&
    typeof thrown.code === "string"
    ? thrown.code
    : "";
}
