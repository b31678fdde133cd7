/** The options and the help text that several commands share. */
import type { CommandOption } from "./definition.ts";

export const USER_OPTION = {
  name: "user",
  placeholder: "name",
  meaning: "User to log in as. The password comes from --requirepass-file.",
  default: "the default user",
} as const satisfies CommandOption;

/** The options that select the nodes to connect to and the user. */
export const NODE_OPTIONS = [
  {
    name: "address",
    placeholder: "host:port",
    meaning:
      "Address of a node, or a URL such as redis://user:password@host:port. A rediss:// URL uses TLS, with --tls-ca-cert-file and, for a client certificate, --tls-cert-file and --tls-key-file. To give several addresses, repeat the option or separate them with commas. They are tried in order.",
    default: "--host and --port",
    repeats: true,
  },
  {
    name: "host",
    placeholder: "host",
    meaning:
      "Host name or IP address of a node that listens on --port. You can give several, as with --address.",
    default: "the address in --bind",
    repeats: true,
  },
  USER_OPTION,
] as const satisfies readonly CommandOption[];

/** The connection options of the lock commands, which also select a database. */
export const ADDRESS_OPTIONS = [
  ...NODE_OPTIONS,
  {
    name: "db",
    placeholder: "number",
    meaning: "Database that contains the locks, 0 to 15.",
    default: "the database in the --address URL, otherwise 0",
  },
] as const satisfies readonly CommandOption[];

/** The login and the TLS settings of a Redis server. */
export const SOURCE_OPTIONS = [
  {
    name: "source-password-file",
    placeholder: "file",
    meaning: "File that contains the Redis password, which then stays out of the process list.",
    default: "the password in the URL",
  },
  {
    name: "source-ca-cert-file",
    placeholder: "file",
    meaning: "Certificate authorities that a rediss:// source is verified with.",
    default: "the public authorities that Node.js trusts",
  },
  {
    name: "source-cert-file",
    placeholder: "file",
    meaning: "Client certificate for a rediss:// source.",
  },
  {
    name: "source-key-file",
    placeholder: "file",
    meaning: "Unencrypted private key of that certificate.",
  },
] as const satisfies readonly CommandOption[];

export const TENANT_OPTION = {
  name: "tenant",
  placeholder: "name",
  meaning: "Uses the locks of this tenant. For administrators.",
  default: "the user's own tenant, if any",
} as const satisfies CommandOption;

export const ESCAPED_KEY_OPTION = {
  name: "escaped",
  meaning: "Reads KEY as paxlock top prints it, with \\xNN for a byte and \\\\ for a backslash.",
} as const satisfies CommandOption;

export const GENERATED_DIR_OPTION = {
  name: "dir",
  placeholder: "directory",
  meaning: "Directory that contains the generated directories.",
  default: "the current directory",
} as const satisfies CommandOption;

export const WHERE =
  "To locate the node, use --address, or the same options that you pass to paxlock serve. Several addresses are tried in order.";
