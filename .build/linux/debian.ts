/** The files that only the Debian package has. */
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { gzipSync } from "node:zlib";
import { root } from "../bundles.ts";
import { run } from "./run.ts";

export interface DebianPackage {
  readonly version: string;
  readonly architecture: string;
  readonly description: string;
  /** `Name <address>`, or undefined if the builder has named no contact. */
  readonly maintainer: string | undefined;
  readonly glibc: string;
}

const OVERRIDES = `# The package includes an official build of Node.js, with the libraries that are compiled into it.
paxlock: embedded-library * [usr/lib/paxlock/package/runtime/node]
`;

const NO_CONTACT = `# The builder has named no contact.
paxlock: malformed-contact Maintainer Paxlock
`;

/** Adds the files to `stage`, which already has the tree. */
export function writeDebianFiles(stage: string, facts: DebianPackage): void {
  const { version, architecture, description, maintainer, glibc } = facts;
  const write = (path: string, content: string | Uint8Array): void => {
    mkdirSync(dirname(join(stage, path)), { recursive: true });
    writeFileSync(join(stage, path), content);
  };
  for (const name of ["postinst", "postrm"])
    cpSync(new URL("maintainer-script.sh", import.meta.url), join(stage, "DEBIAN", name));
  mkdirSync(join(stage, "usr/bin"));
  symlinkSync("../lib/paxlock/current/bin/paxlock", join(stage, "usr/bin/paxlock"));
  write(
    "usr/share/doc/paxlock/copyright",
    `${readFileSync(join(root, "LICENSE"), "utf8")}
The licences of the included software are next to its files in
/usr/lib/paxlock/package, where sbom.cdx.json lists it.
`,
  );
  write(
    "usr/share/doc/paxlock/changelog.gz",
    gzipSync(readFileSync(join(root, "docs/changelog.md")), { level: 9 }),
  );
  write("usr/share/lintian/overrides/paxlock", OVERRIDES + (maintainer ? "" : NO_CONTACT));
  write(
    "DEBIAN/control",
    `Package: paxlock
Version: ${version}
Architecture: ${architecture}
Maintainer: ${maintainer ?? "Paxlock"}
Installed-Size: ${run("du", ["-sk", stage]).replace(/\s.*/s, "")}
Depends: libc6 (>= ${glibc}), libgcc-s1, libstdc++6
Section: database
Priority: optional
Description: distributed lock server
${description.replace(/(.{1,78})(?: |$)/g, " $1\n")}`,
  );
}
