/** Lock libraries for Python: redis-py, python-redis-lock, pottery, redlock-py, portalocker and celery-redbeat. */
import { readFileSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import {
  installing,
  language,
  sumOf,
  withMinoritiesDown,
  withMixedPorts,
  type LibraryRun,
  type Mode,
} from "./library.ts";

const folder = fileURLToPath(new URL("python", import.meta.url));
const requirements = readFileSync(join(folder, "requirements.txt"), "utf8");

/** The libraries whose source distributions are needed, because the installed packages lack their tests. */
const WITH_TESTS = ["redis", "python-redis-lock"] as const;

const PYTEST = ["-m", "pytest", "-p", "no:cacheprovider", "--tb=short", "--color=no"] as const;
const passed = sumOf(/(\d+) passed/g);

async function install(cache: string): Promise<void> {
  const stamp = join(cache, "installed.txt");
  if ((await readFile(stamp, "utf8").catch(() => "")) === requirements) return;
  const python = pythonOf(cache);
  await installing({ command: "python3", args: ["-m", "venv", join(cache, "venv")] });
  await installing({
    command: python,
    args: ["-m", "pip", "install", "-r", join(folder, "requirements.txt")],
  });
  for (const library of WITH_TESTS) {
    const wanted = `${library}==${versionOf(library)}`;
    const args = ["-m", "pip", "download", "--no-deps", "--no-binary", ":all:", "-d", cache];
    await installing({ command: python, args: [...args, wanted] });
    const archive = `${sourcesOf(cache, library)}.tar.gz`;
    await installing({ command: python, args: ["-m", "tarfile", "-e", archive, cache] });
  }
  await writeFile(stamp, requirements);
}

function pythonOf(cache: string): string {
  return join(cache, "venv", "bin", "python");
}

function sourcesOf(cache: string, library: (typeof WITH_TESTS)[number]): string {
  return join(cache, `${library.replaceAll("-", "_")}-${versionOf(library)}`);
}

function versionOf(library: string): string {
  const line = requirements.split("\n").find((each) => each.startsWith(`${library}==`));
  if (line === undefined) throw new Error(`no version of ${library} is pinned`);
  return line.slice(library.length + 2);
}

function testsOfRedisPy(protocol: 2 | 3): LibraryRun {
  return {
    library: "redis",
    version: versionOf("redis"),
    mode: "one address",
    what: `its own tests of locks and scripts, RESP${protocol}`,
    command: ({ cache, ports }) => {
      const url = `redis://127.0.0.1:${ports[0]}/0`;
      return {
        command: pythonOf(cache),
        args: [
          ...PYTEST,
          ...["--redis-url", url, "--redis-mod-url", url, "--protocol", String(protocol)],
          ...["-m", "not onlycluster"],
          ...["tests/test_lock.py", "tests/test_scripting.py"],
          ...["tests/test_asyncio/test_lock.py", "tests/test_asyncio/test_scripting.py"],
        ],
        cwd: sourcesOf(cache, "redis"),
      };
    },
    passed,
  };
}

/** These tests start their own redis-server. The substitute on their PATH forwards everything to Paxlock. */
function testsOfPythonRedisLock(): LibraryRun {
  return {
    library: "python-redis-lock",
    version: versionOf("python-redis-lock"),
    mode: "one address",
    what: "its own tests",
    command: ({ cache, ports }) => {
      const sources = sourcesOf(cache, "python-redis-lock");
      return {
        command: pythonOf(cache),
        args: [...PYTEST, "-p", "no:asyncio"],
        cwd: sources,
        env: {
          ...process.env,
          PATH: [join(folder, "stand-in"), join(cache, "venv", "bin"), process.env["PATH"]].join(
            ":",
          ),
          PAXLOCK_PORT: String(ports[0]),
          PYTHONPATH: join(sources, "tests"),
          DJANGO_SETTINGS_MODULE: "test_project.settings",
          // In seconds. A quarter of this value must be less than redis-py's reply timeout of 5 s.
          REDIS_LOCK_TEST_TIMEOUT: "16",
        },
      };
    },
    passed,
  };
}

const TITLES = {
  walk: "a user's walk",
  reports: "takes the lock, and raises for dead servers",
  contention: "contention",
  keeping: "keeps its lock",
} as const;

/** Returns the runs of our test program for the library. */
function programs(
  library: string,
  mode: Mode,
  tasks: readonly (keyof typeof TITLES)[],
): LibraryRun[] {
  const program = join(folder, `with-${library}.py`);
  return tasks.map((task) => ({
    library,
    version: versionOf(library),
    mode,
    what: TITLES[task],
    leadersDie: task === "contention" || task === "keeping",
    command: ({ cache, ports, scratch }) => ({
      command: pythonOf(cache),
      args: [
        "-B",
        program,
        task,
        mode,
        scratch,
        ...(mode === "one address" ? ports.slice(0, 1) : ports).map(String),
      ],
    }),
    passed,
    // redis-py finds the master only if the names match.
    ...(mode === "Sentinel" ? { args: ["--sentinel-master", "locks"] } : {}),
  }));
}

language({
  name: "Python",
  needs: ["python3"],
  install,
  runs: [
    testsOfRedisPy(2),
    testsOfRedisPy(3),
    testsOfPythonRedisLock(),
    ...programs("redis", "one address", ["walk", "contention"]),
    ...programs("redis", "Sentinel", ["walk", "contention"]),
    ...programs("redis", "cluster", ["walk", "contention"]),
    ...programs("python-redis-lock", "one address", ["walk"]),
    ...programs("pottery", "one address", ["walk"]),
    ...programs("redlock-py", "one address", ["walk"]),
    ...programs("pottery", "Redlock", ["walk"]).flatMap(withMinoritiesDown),
    ...programs("pottery", "Redlock", ["contention"]).flatMap(withMixedPorts),
    ...programs("redlock-py", "Redlock", ["walk"]).flatMap((run): LibraryRun[] => [
      run,
      { ...run, nodes: 5 },
    ]),
    ...programs("redlock-py", "Redlock", ["reports"]).flatMap(withMinoritiesDown).slice(1),
    ...programs("redlock-py", "Redlock", ["contention"]),
    ...programs("celery-redbeat", "one address", ["walk", "keeping"]),
    ...programs("portalocker", "one address", ["walk", "contention"]),
  ],
});
