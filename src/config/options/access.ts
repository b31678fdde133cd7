/** The options that the help lists under "Access". */
import { YES_OR_NO, FILE } from "./common.ts";
import type { Option } from "./kinds.ts";

export const ACCESS_OPTIONS = [
  {
    name: "requirepass",
    section: "Access",
    kind: "secret",
    placeholder: "password",
    default: "",
    bytesMax: 512,
    meaning: "Password of the default user.",
    zero: "empty: no password",
    danger:
      "Prefer requirepass-file, because command-line arguments are visible in the process list.",
  },
  {
    name: "requirepass-file",
    section: "Access",
    ...FILE,
    meaning:
      "File with the default user's password, read at startup. One trailing newline is ignored.",
    zero: "empty: no file",
    danger: "Make the file readable only by the node.",
  },
  {
    name: "rescue-default-user",
    section: "Access",
    ...YES_OR_NO,
    default: false,
    meaning:
      "On this node only, grants the default user all permissions and resets its password to requirepass. Without a password, the node accepts only local clients.",
    danger: "Remove the option after repairing the ACL users.",
  },
  {
    name: "protected-mode",
    section: "Access",
    ...YES_OR_NO,
    default: true,
    meaning:
      "Rejects clients from other machines while no password is set. Requires peer TLS, unless the peer port is on a loopback address.",
    danger:
      "With no, anyone can change locks through a client port without a password, or a peer port without TLS.",
  },
  {
    name: "http-allowed-hosts",
    section: "Access",
    kind: "addresses",
    placeholder: "names",
    default: [],
    countMax: 64,
    meaning:
      "Names allowed in the HTTP Host header, besides localhost and IP addresses. A node without a password rejects other names. If this list is empty and protected-mode is no, requests without an Origin header may use any host name.",
    zero: "empty: no extra names",
    danger: "With * and no password, a malicious web page can release locks through DNS rebinding.",
  },
] as const satisfies readonly Option[];
