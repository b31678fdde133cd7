/** Raises the pinned versions in a copy of the checkout to the newest releases, with each registry's own client. */
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";

export interface Release {
  readonly name: string;
  /** Absent for a Debian package, which has no pin. */
  readonly pinned?: string;
  readonly newest: string;
  /** A release that the registry lists, but has not delivered. */
  readonly published?: string | undefined;
}

/** Releases that their projects have published, but that a registry or its mirror has been seen to lack. */
const PUBLISHED: Readonly<Record<string, string>> = { jedis: "8.1.0" };

export function describeRelease(release: Release): string {
  const { name, pinned, newest, published = PUBLISHED[name] } = release;
  if (pinned === undefined) return `${name} ${newest} (from Debian, which may lack newer releases)`;
  const lacks =
    published !== undefined && newest.localeCompare(published, "en", { numeric: true }) < 0;
  const pin = newest === pinned ? "as pinned" : `pinned: ${pinned}`;
  return `${name} ${newest} (${pin}${lacks ? `; the registry lacks ${published}, which is untested` : ""})`;
}

type Upgrade = (copy: string) => Release[];

function run(cwd: string, command: string, ...args: readonly string[]): string {
  return execFileSync(command, args, {
    cwd,
    encoding: "utf8",
    stdio: ["ignore", "pipe", "inherit"],
  });
}

function edit(path: string, change: (text: string) => string): void {
  writeFileSync(path, change(readFileSync(path, "utf8")));
}

function versionIn(text: string, pattern: string): string {
  const version = new RegExp(pattern, "m").exec(text)?.[1];
  if (version === undefined) throw new Error(`found no version with ${pattern}`);
  return version;
}

/** Returns the versions that `file` has before and after `upgrade`. */
function tracking(
  file: string,
  names: readonly string[],
  patternOf: (name: string) => string,
  upgrade: () => void,
): Release[] {
  const before = readFileSync(file, "utf8");
  upgrade();
  const after = readFileSync(file, "utf8");
  return names.map((name) => ({
    name,
    pinned: versionIn(before, patternOf(name)),
    newest: versionIn(after, patternOf(name)),
  }));
}

function pip(requirements: string, ...names: readonly string[]): Upgrade {
  return (copy) => {
    const file = join(copy, requirements);
    const upgrade = (): void => {
      for (const name of names) {
        const listing = run(copy, "python3", "-m", "pip", "index", "versions", name);
        const line = `${name}==${versionIn(listing, String.raw`^\S+ \((.+)\)`)}`;
        edit(file, (text) => text.replace(new RegExp(`^${name}==.*`, "m"), line));
      }
    };
    return tracking(file, names, (name) => String.raw`^${name}==(\S+)`, upgrade);
  };
}

/** A new major version has another module path, and is not found. */
function go(directory: string, ...modules: readonly string[]): Upgrade {
  return (copy) => {
    const cwd = join(copy, directory);
    const lacking = new Map<string, string>();
    const upgrade = (): void => {
      for (const name of modules) {
        const version = run(cwd, "go", "list", "-m", "-f", "{{.Version}}", `${name}@latest`).trim();
        // A proxy may list a version that it cannot deliver.
        if (spawnSync("go", ["mod", "download", `${name}@${version}`], { cwd }).status === 0)
          edit(join(cwd, "go.mod"), (text) =>
            text.replace(new RegExp(`${name} v\\S+`), `${name} ${version}`),
          );
        else lacking.set(name, version.slice(1));
      }
      // Unlike `go get`, this downloads only the modules that the programs import.
      run(cwd, "go", "list", "-mod=mod", "-deps", "./...");
    };
    const releases = tracking(
      join(cwd, "go.mod"),
      modules,
      (name) => String.raw`${name} v(\S+)`,
      upgrade,
    );
    return releases.map((release) => ({ ...release, published: lacking.get(release.name) }));
  };
}

function maven(directory: string, ...artifacts: readonly string[]): Upgrade {
  return (copy) => {
    const cwd = join(copy, directory);
    const args = [
      ...["-B", "-q", "-U", "org.codehaus.mojo:versions-maven-plugin:2.18.0:use-latest-releases"],
      `-Dincludes=${artifacts.map((name) => `*:${name}`).join()}`,
      String.raw`-Dmaven.version.ignore=(?i).*[-.](alpha|beta|m|rc)[-.]?\d*`,
      "-DgenerateBackupPoms=false",
    ];
    const patternOf = (name: string): string => String.raw`>${name}</artifactId>\s*<version>(.+)<`;
    return tracking(
      join(cwd, "pom.xml"),
      artifacts,
      patternOf,
      () => void run(cwd, "mvn", ...args),
    );
  };
}

function cargo(directory: string, ...crates: readonly string[]): Upgrade {
  return (copy) => {
    const cwd = join(copy, directory);
    const upgrade = (): void => {
      const pins = new RegExp(`^((?:${crates.join("|")}) = [^"]*)"=[^"]+"`, "gm");
      edit(join(cwd, "Cargo.toml"), (text) => text.replace(pins, '$1"*"'));
      run(cwd, "cargo", "update", ...crates);
    };
    // The file lists the versions of a crate in ascending order.
    const patternOf = (name: string): string => String.raw`[^]*^name = "${name}"\nversion = "(.+)"`;
    return tracking(
      join(cwd, "Cargo.lock"),
      crates,
      (name) => `(?<![^])${patternOf(name)}`,
      upgrade,
    );
  };
}

/** `wanted` maps a name in `node_modules` to its versions. The copy's links to the checkout's packages are replaced. */
function npm(wanted: Readonly<Record<string, string>>): Upgrade {
  return (copy) => {
    const prefix = join(copy, "node_modules/.newest");
    const packages = Object.entries(wanted).map(([name, range]) => `${name}@${range}`);
    mkdirSync(prefix, { recursive: true });
    // A library may not yet list the newest ioredis as its peer.
    run(
      copy,
      "npm",
      "install",
      "--prefix",
      prefix,
      "--ignore-scripts",
      "--legacy-peer-deps",
      ...packages,
    );
    const lock = readFileSync(join(copy, "package-lock.json"), "utf8");
    return Object.keys(wanted).map((name) => {
      const link = join(copy, "node_modules", name);
      rmSync(link);
      symlinkSync(join(prefix, "node_modules", name), link);
      const version = '"version": "v?(.+?)"';
      return {
        name,
        pinned: versionIn(lock, `"node_modules/${name}": [^]*?${version}`),
        newest: versionIn(readFileSync(join(link, "package.json"), "utf8"), version),
      };
    });
  };
}

/** For a library that has a directory with its own `package.json`. */
function npmProject(directory: string, name: string): Upgrade {
  return (copy) => {
    const cwd = join(copy, directory);
    const args = ["install", "--package-lock-only", "--save-exact", `${name}@latest`];
    const upgrade = (): void => void run(cwd, "npm", ...args);
    return tracking(join(cwd, "package.json"), [name], () => `"${name}": "(.+)"`, upgrade);
  };
}

function debian(name: string): Upgrade {
  return (copy) => [
    { name, newest: run(copy, "dpkg-query", "--show", "--showformat=${Version}", name) },
  ];
}

function all(...upgrades: readonly Upgrade[]): Upgrade {
  return (copy) => upgrades.flatMap((upgrade) => upgrade(copy));
}

const GO_REDIS = "github.com/redis/go-redis/v9";

/** The name of a part is that of its `*.clients.ts` file. */
export const PARTS: ReadonlyMap<string, Upgrade> = new Map(
  Object.entries({
    drivers: all(
      npm({ ioredis: "latest" }),
      pip("test/sdk/python/requirements.txt", "redis"),
      go("test/sdk/go", GO_REDIS),
      maven("test/sdk/java", "jedis"),
    ),
    c: pip("test/libraries/c/requirements.txt", "hiredis"),
    go: go(
      "test/libraries/go",
      GO_REDIS,
      ...[
        "github.com/bsm/redislock",
        "github.com/go-redsync/redsync/v4",
        "github.com/redis/rueidis",
      ],
    ),
    java: maven(
      "test/libraries/java",
      ...[
        "redisson",
        "spring-integration-redis",
        "shedlock-provider-redis-spring",
        "jedis",
        "lettuce-core",
      ],
    ),
    node: all(
      npm({
        ...{ ioredis: "latest", redis: "latest", "redis-semaphore": "latest" },
        ...{ redlock4: "npm:redlock@4", redlock5: "npm:redlock@>=5.0.0-beta.2" },
      }),
      npmProject("test/libraries/node/redis-lock", "redis-lock"),
    ),
    php: debian("php-symfony-lock"),
    python: pip(
      "test/libraries/python/requirements.txt",
      ...["redis", "python-redis-lock", "pottery", "redlock-py", "portalocker", "celery-redbeat"],
    ),
    rust: cargo("test/libraries/rust", "rslock", "redis", "deadpool-redis"),
  }),
);
