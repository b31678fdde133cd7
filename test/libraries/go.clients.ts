/** Go: the libraries' own tests, and the programs in `go/`. */
import { readFileSync } from "node:fs";
import { cp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { freePortRange } from "../support/ports.ts";
import {
  installing,
  language,
  omitForLackOf,
  sumOf,
  withMinoritiesDown,
  withMixedPorts,
  type LibraryRun,
  type Mode,
  type Place,
} from "./library.ts";

const programs = fileURLToPath(new URL("go/", import.meta.url));
const pinned = readFileSync(join(programs, "go.mod"), "utf8");

const MODULES = {
  "go-redis": "github.com/redis/go-redis/v9",
  redislock: "github.com/bsm/redislock",
  redsync: "github.com/go-redsync/redsync/v4",
  rueidislock: "github.com/redis/rueidis",
} as const;

type Library = keyof typeof MODULES;

/** A library's own tests, whose hard-coded address is replaced with a variable. */
interface OwnTests {
  readonly library: Library;
  readonly folder: string;
  /** The Go package name of the tests. */
  readonly name: string;
  readonly address: string;
  readonly variable: "paxlock" | "firstPort";
  /** Which tests run: each pattern in a process of its own, one after the other. */
  readonly patterns: readonly string[];
}

const OWN_TESTS: readonly OwnTests[] = [
  {
    library: "redislock",
    folder: ".",
    name: "redislock_test",
    address: '"127.0.0.1:6379"',
    variable: "paxlock",
    patterns: ["."],
  },
  {
    library: "redsync",
    folder: ".",
    name: "redsync",
    address: "51200",
    variable: "firstPort",
    // Each client is tested on fresh servers. TestTryLock makes one attempt with a 400 ms timeout, and hangs if
    // that fails, which can happen on an overloaded machine.
    patterns: [
      "^Test(Scripts|Err)",
      "/^redigo$",
      "/^goredis$",
      "/^goredis_v7$",
      "/^goredis_v8$",
      "/^goredis_v9$",
      "/^rueidis$",
    ],
  },
  {
    library: "rueidislock",
    folder: "rueidislock",
    name: "rueidislock",
    address: '"127.0.0.1:6379"',
    variable: "paxlock",
    // The second group of tests cancels a request after 20 ms. With NOLOOP the client is not notified that this
    // freed the lock, and waits forever. The same happens with an equally slow Redis, so that group skips
    // NOLOOP.
    patterns: [
      "New|Multiple|ClientSideCaching|Force|Try",
      "(AutoExtend|(Dead|Cancel|Timeout)Context|MissingPeers|Cleanup|Close|Flush)/(^Tracking_Loop|#01)$",
    ],
  },
];

/** After this time Go aborts a hanging test and prints its stack. */
const OWN_TESTS_LIMIT = "5m";

const OWN_RUNS = new Map(OWN_TESTS.map((tests) => [tests, ownTests(tests)]));

/** Go's message for a module version that the proxy does not deliver. */
const LACKING_MODULE = /(\S+@v\S+): reading \S+: (?:403|404|410) /;

/** The number of servers that the redsync tests start, each on its own port. */
const REDSYNC_SERVERS = 48;
let firstPort = 0;

async function install(cache: string): Promise<void> {
  const env = {
    ...process.env,
    GOMODCACHE: join(cache, "modules"),
    GOCACHE: join(cache, "build"),
    GOFLAGS: "-modcacherw",
  };
  const go = async (cwd: string, ...args: string[]): Promise<void> =>
    installing({ command: "go", args, cwd, env });
  await go(programs, "build", "-o", join(cache, "bin/"), "./...");
  for (const [tests, run] of OWN_RUNS) {
    const { library, folder } = tests;
    const source = join(cache, "modules", `${MODULES[library]}@v${versionOf(library)}`);
    const copy = join(cache, "tests", library);
    await rm(copy, { recursive: true, force: true });
    await cp(source, copy, { recursive: true });
    await readdress(join(copy, folder), tests);
    try {
      await go(join(copy, folder), "test", "-c", "-o", join(cache, "bin", `${library}.test`), ".");
    } catch (thrown) {
      const lacking = LACKING_MODULE.exec(String(thrown))?.[1];
      if (lacking === undefined) throw thrown;
      await omitForLackOf(lacking, run);
    }
  }
  firstPort = await freePortRange(REDSYNC_SERVERS, REDSYNC_SERVERS);
}

async function readdress(folder: string, { name, address, variable }: OwnTests): Promise<void> {
  for (const file of await readdir(folder)) {
    if (!file.endsWith("_test.go")) continue;
    const path = join(folder, file);
    await writeFile(path, (await readFile(path, "utf8")).replaceAll(address, variable));
  }
  const variables = `package ${name}

import ("os"; "strconv")

var paxlock = os.Getenv("PAXLOCK")
var firstPort, _ = strconv.Atoi(os.Getenv("FIRST_PORT"))
`;
  await writeFile(join(folder, "paxlock_test.go"), variables);
}

function versionOf(library: Library): string {
  const line = pinned.split("\n").find((each) => each.includes(`${MODULES[library]} v`));
  if (line === undefined) throw new Error(`go.mod does not name ${MODULES[library]}`);
  return line.split(" v")[1] ?? "";
}

function ownTests({ library, patterns }: OwnTests): LibraryRun {
  return {
    library,
    version: versionOf(library),
    mode: "one address",
    what: "its own tests",
    command: ({ cache, ports }) => ({
      command: "sh",
      args: [
        "-ec",
        patterns
          .map(
            (each) =>
              `${library}.test -test.v -test.timeout ${OWN_TESTS_LIMIT} -test.run '${each}'`,
          )
          .join("\n"),
      ],
      env: {
        // Tests that start redis-server get the substitute in `go/redis-server`.
        PATH: `${join(cache, "bin")}:${process.env["PATH"] ?? ""}`,
        PAXLOCK: `127.0.0.1:${ports[0] ?? 0}`,
        FIRST_PORT: String(firstPort),
      },
    }),
    passed: linesWith(/^ *--- PASS/gm),
  };
}

function walk(library: Library, mode: Mode): LibraryRun {
  return {
    library,
    version: versionOf(library),
    mode,
    what: "a user's walk",
    command: ours(library, mode, () => []),
    passed: linesWith(/^ok:/gm),
  };
}

function contention(library: Library, mode: Mode): LibraryRun {
  return {
    library,
    version: versionOf(library),
    mode,
    what: "contention",
    leadersDie: true,
    command: ours(library, mode, ({ scratch }) => ["-contend", scratch]),
    passed: sumOf(/^(\d+) turns/gm),
  };
}

function ours(
  library: Library,
  mode: Mode,
  flags: (place: Place) => readonly string[],
): LibraryRun["command"] {
  return (place) => ({
    command: join(place.cache, "bin", "clients"),
    args: ["-library", library, "-mode", mode, ...flags(place), ...place.ports.map(String)],
  });
}

function linesWith(pattern: RegExp): LibraryRun["passed"] {
  return (output) => output.match(pattern)?.length ?? 0;
}

language({
  name: "Go",
  needs: ["go"],
  install,
  runs: [
    ...OWN_RUNS.values(),
    ...(["go-redis", "redislock"] as const).flatMap((library) =>
      (["one address", "Sentinel", "cluster"] as const).map((mode) => walk(library, mode)),
    ),
    walk("redsync", "one address"),
    ...withMinoritiesDown(walk("redsync", "Redlock")),
    walk("rueidislock", "one address"),
    ...(["redislock", "redsync", "rueidislock", "go-redis"] as const).map((library) =>
      contention(library, "one address"),
    ),
    contention("redislock", "Sentinel"),
    contention("redislock", "cluster"),
    ...withMixedPorts(contention("redsync", "Redlock")),
  ],
});
