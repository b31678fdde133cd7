/** Java lock libraries. All of them run the scenarios in `java/LockUse.java`. */
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import type { SpawnOptions } from "../support/managed-process.ts";
import { fencing } from "./fencing.ts";
import {
  installing,
  language,
  sumOf,
  withMinoritiesDown,
  type LibraryRun,
  type Mode,
  type Place,
} from "./library.ts";

const folder = fileURLToPath(new URL("java/", import.meta.url));

/** For each library, the kind of lock that its workers contend for. */
const CONTENDED = {
  Redisson: "RLock",
  "Spring Integration": "registry that asks again",
  ShedLock: "task lock",
  Jedis: "key with a token",
  Lettuce: "key with a token",
} as const;

const artifacts = {
  Redisson: "redisson",
  "Spring Integration": "spring-integration-redis",
  ShedLock: "shedlock-provider-redis-spring",
  Jedis: "jedis",
  Lettuce: "lettuce-core",
} as const;

type Library = keyof typeof artifacts;

/** Returns the version pinned in `pom.xml`. */
function versionOf(library: Library): string {
  const pom = readFileSync(`${folder}pom.xml`, "utf8");
  const pinned = new RegExp(`<artifactId>${artifacts[library]}</artifactId>\\s*<version>([^<]+)<`);
  return pinned.exec(pom)?.[1] ?? "";
}

async function install(cache: string): Promise<void> {
  const repository = `-Dmaven.repo.local=${cache}repository`;
  const goals = ["compile", "dependency:build-classpath"];
  const args = ["-B", "-ntp", "-q", "-f", folder, repository, `-Dcache=${cache}`, ...goals];
  await installing({ command: "mvn", args });
}

function java(cache: string, args: readonly string[]): SpawnOptions {
  const classes = `${cache}build/classes:${readFileSync(`${cache}classpath`, "utf8")}`;
  // Full JIT optimisation is wasted on programs that run for only a minute.
  const options = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];
  const log = "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn";
  return { command: "java", args: [...options, log, "-cp", classes, ...args] };
}

/** Returns the command that runs `java/Main.java`, with `what` as its second argument. */
function program(library: Library, what: string, mode: Mode) {
  return ({ cache, ports, scratch }: Place): SpawnOptions =>
    java(cache, ["Main", library, what, mode, scratch, ...ports.map(String)]);
}

/** Redisson takes seconds to reconnect, so it gets the node that is least often the leader. */
function redissonFencing(kind: string): LibraryRun {
  const command = ({ cache, ports }: Place): SpawnOptions =>
    java(cache, ["Fencing", kind, String(ports.at(-1))]);
  return fencing(
    { library: "Redisson", version: versionOf("Redisson"), mode: "one address", command },
    kind,
  );
}

function walk(library: Library, mode: Mode = "one address"): LibraryRun {
  return {
    library,
    version: versionOf(library),
    mode,
    what: "a user's walk",
    command: program(library, "walk", mode),
    passed: sumOf(/^(\d+) steps$/gm),
  };
}

function contention(library: keyof typeof CONTENDED, mode: Mode = "one address"): LibraryRun {
  return {
    library,
    version: versionOf(library),
    mode,
    what: "contention",
    leadersDie: true,
    command: program(library, mode === "Redlock" ? "RedissonRedLock" : CONTENDED[library], mode),
    passed: sumOf(/^(\d+) turns$/gm),
  };
}

language({
  name: "Java",
  needs: ["java", "javac", "mvn"],
  install,
  runs: [
    walk("Redisson"),
    walk("Redisson", "Sentinel"),
    walk("Redisson", "cluster"),
    ...withMinoritiesDown(walk("Redisson", "Redlock")),
    walk("Spring Integration"),
    walk("ShedLock"),
    walk("Jedis"),
    walk("Lettuce"),
    ...["lock", "fair lock", "read-write lock"].map(redissonFencing),
    contention("Redisson"),
    contention("Redisson", "Sentinel"),
    contention("Redisson", "cluster"),
    {
      ...contention("Redisson"),
      leadersDie: false,
      what: "contention, while the cluster scales from 3 to 6 to 3 nodes",
      scales: "out and in",
    },
    {
      ...contention("Redisson"),
      leadersDie: false,
      what: "contention on both sides, while the cluster grows to 6 nodes and splits",
      scales: "out and split",
    },
    contention("Spring Integration"),
    contention("ShedLock"),
    contention("Jedis"),
    contention("Lettuce"),
    contention("Redisson", "Redlock"),
  ],
});
