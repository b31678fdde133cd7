/** `npm run pack:linux -- [--runtime NODE] [--out DIRECTORY]`: packs the build as an archive and a Debian package. */
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { DASHBOARD_LIBRARIES, root } from "../bundles.ts";
import { run } from "./run.ts";
import { copyRuntime, inspectRuntime, type Runtime } from "./runtime.ts";

interface Manifest {
  readonly version: string;
  readonly description: string;
  readonly author?: string;
  readonly engines: { readonly node: string };
}

function manifestOf(directory: string): Manifest {
  return JSON.parse(readFileSync(join(root, directory, "package.json"), "utf8")) as Manifest;
}

const { version, description, author = "Paxlock", engines } = manifestOf(".");

/** Writes the files that both packages have. */
function writeTree(tree: string, runtime: Runtime): void {
  mkdirSync(tree, { recursive: true });
  copyRuntime(runtime, join(tree, "runtime"));
  cpSync(new URL("paxlock.sh", import.meta.url), join(tree, "bin/paxlock"));

  const tarball = join(tree, `paxlock-${version}.tgz`);
  run("npm", ["pack", "--ignore-scripts", "--pack-destination", tree], root);
  run("tar", ["-xmf", tarball, "--strip-components=1"], tree);
  rmSync(tarball);

  cpSync(join(root, "package-lock.json"), join(tree, "package-lock.json"));
  run("npm", ["ci", "--omit=dev", "--ignore-scripts", "--prefer-offline", "--no-audit"], tree);
  // `npm sbom --omit=dev` would also omit the packages that development tools share with the server.
  run("npm", ["pkg", "delete", "devDependencies", "scripts"], tree);
  writeFileSync(join(tree, "sbom.cdx.json"), billOfMaterials(tree, runtime));
}

/** Adds the components that npm does not know to be in the packages. */
function billOfMaterials(tree: string, runtime: Runtime): string {
  const args = ["sbom", "--sbom-format=cyclonedx", "--sbom-type=application"];
  const bill = JSON.parse(run("npm", args, tree)) as {
    metadata: { component: { name: string } };
    components: object[];
  };
  // npm uses the name of the directory.
  bill.metadata.component.name = "paxlock";
  const add = (source: string, name: string, release: string): void => {
    const purl = `pkg:${source}/${name}@${encodeURIComponent(release)}`;
    bill.components.push({ type: "library", name, version: release, purl });
  };
  add("generic", "node", runtime.version);
  for (const name of DASHBOARD_LIBRARIES)
    add("npm", name, manifestOf(`node_modules/${name}`).version);
  if (runtime.libatomic !== undefined)
    add("generic", "libatomic", run("dpkg-query", ["--show", "libatomic1"]).split(/\s/)[1] ?? "");
  return `${JSON.stringify(bill, null, 2)}\n`;
}

/** Adds the files of the Debian package to `stage`, which already has the tree. */
function writeDebianFiles(stage: string, architecture: string, { glibc }: Runtime): void {
  for (const name of ["postinst", "postrm"])
    cpSync(new URL("maintainer-script.sh", import.meta.url), join(stage, "DEBIAN", name));
  for (const path of ["usr/bin", "usr/share/doc/paxlock"])
    mkdirSync(join(stage, path), { recursive: true });
  symlinkSync("../lib/paxlock/current/bin/paxlock", join(stage, "usr/bin/paxlock"));
  writeFileSync(
    join(stage, "usr/share/doc/paxlock/copyright"),
    `${readFileSync(join(root, "LICENSE"), "utf8")}
The licences of the included software are next to its files in
/usr/lib/paxlock/package, where sbom.cdx.json lists it.
`,
  );
  writeFileSync(
    join(stage, "DEBIAN/control"),
    `Package: paxlock
Version: ${version}
Architecture: ${architecture}
Maintainer: ${author}
Installed-Size: ${run("du", ["-sk", stage]).replace(/\s.*/s, "")}
Depends: libc6 (>= ${glibc}), libgcc-s1, libstdc++6
Section: database
Priority: optional
Description: distributed lock server
 ${description}
`,
  );
}

function pack(stage: string): void {
  const { values } = parseArgs({
    options: {
      runtime: { type: "string", default: process.execPath },
      out: { type: "string", default: "packages" },
    },
  });
  const runtime = inspectRuntime(values.runtime, engines.node.replace(">=", ""));
  const architecture = run("dpkg", ["--print-architecture"]).trim();
  const out = resolve(values.out);
  const name = `paxlock-${version}-linux-${architecture}`;
  const tree = join(stage, "usr/lib/paxlock/package");
  mkdirSync(out, { recursive: true });

  writeTree(tree, runtime);
  writeDebianFiles(stage, architecture, runtime);
  // The services run as other users, whatever the builder's umask is.
  run("chmod", ["-R", "u=rwX,go=rX", stage]);

  const members = ["--owner=0", "--group=0", "--sort=name", `--transform=s/^[.]/${name}/S`, "."];
  run("tar", ["-czf", join(out, `${name}.tar.gz`), ...members], tree);
  run("dpkg-deb", ["--root-owner-group", "-Zgzip", "-z6", "--build", stage, out]);
  cpSync(join(tree, "sbom.cdx.json"), join(out, `${name}.cdx.json`));

  const files = readdirSync(out).filter((file) => /^paxlock.*\.(deb|t?gz|json)$/.test(file));
  writeFileSync(join(out, "SHA256SUMS"), run("sha256sum", files, out));
  process.stdout.write(`Packed Paxlock ${version} with Node.js ${runtime.version} in ${out}\n`);
}

const scratch = mkdtempSync(join(tmpdir(), "paxlock-package-"));
try {
  pack(scratch);
} catch (thrown) {
  process.stderr.write(
    `pack:linux: ${thrown instanceof Error ? thrown.message : String(thrown)}\n`,
  );
  process.exitCode = 1;
} finally {
  rmSync(scratch, { recursive: true });
}
