/** `npm run pack:linux -- [--runtime NODE] [--out DIRECTORY]`: packs the build as an archive and a Debian package. */
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { DASHBOARD_LIBRARIES, root } from "../bundles.ts";
import { writeDebianFiles } from "./debian.ts";
import { maintenanceWarning } from "./node-schedule.ts";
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

const { version, description, author, engines } = manifestOf(".");

/** The interpreter that is compiled into `wasmoon-lua5.1`. */
const LUA_VERSION = "5.1.5";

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

  // The dependencies' programs would need a Node.js on the PATH, and their dotfiles and shell scripts are not used.
  run("find", ["node_modules", "-name", ".?*", "-prune", "-exec", "rm", "-r", "{}", "+"], tree);
  run("find", ["node_modules", "-type", "f", "-name", "*.sh", "-delete"], tree);
  run("chmod", ["-R", "a-x,a+X", "node_modules", "dist"], tree);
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
  const add = (source: string, name: string, release: string, vendorAndProduct?: string): void => {
    const purl = `pkg:${source}/${name}@${encodeURIComponent(release)}`;
    // Scanners find the vulnerabilities of a generic component only by its CPE.
    const cpe = vendorAndProduct && `cpe:2.3:a:${vendorAndProduct}:${release}:*:*:*:*:*:*:*`;
    bill.components.push({ type: "library", name, version: release, purl, cpe });
  };
  add("generic", "node", runtime.version, "nodejs:node.js");
  add("generic", "lua", LUA_VERSION, "lua:lua");
  for (const name of DASHBOARD_LIBRARIES)
    add("npm", name, manifestOf(`node_modules/${name}`).version);
  if (runtime.libatomic !== undefined)
    add("generic", "libatomic", run("dpkg-query", ["--show", "libatomic1"]).split(/\s/)[1] ?? "");
  return `${JSON.stringify(bill, null, 2)}\n`;
}

/** Returns the contact from Debian's usual variables, or from `package.json`. */
function maintainerOf({ DEBFULLNAME = "Paxlock", DEBEMAIL = "" }): string | undefined {
  if (DEBEMAIL === "") return author;
  return DEBEMAIL.includes("<") ? DEBEMAIL : `${DEBFULLNAME} <${DEBEMAIL}>`;
}

function pack(stage: string): void {
  const { values } = parseArgs({
    options: {
      runtime: { type: "string", default: process.execPath },
      out: { type: "string", default: "packages" },
    },
  });
  const runtime = inspectRuntime(values.runtime, engines.node.replace(">=", ""));
  const warning = maintenanceWarning(runtime.version, new Date());
  if (warning !== null) process.stderr.write(`pack:linux: warning: ${warning}\n`);
  const architecture = run("dpkg", ["--print-architecture"]).trim();
  const out = resolve(values.out);
  const name = `paxlock-${version}-node${runtime.version}-linux-${architecture}`;
  const tree = join(stage, "usr/lib/paxlock/package");
  mkdirSync(out, { recursive: true });

  writeTree(tree, runtime);
  writeDebianFiles(stage, {
    version: `${version}+node${runtime.version}`,
    architecture,
    description,
    maintainer: maintainerOf(process.env),
    glibc: runtime.glibc,
  });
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
