/**
 * External programs that tests need, and the Debian package each comes from. A developer without one
 * sees the tests skipped with a hint; under `CI` a missing program is a failure.
 */
import { accessSync, constants, existsSync, readdirSync } from "node:fs";
import { delimiter, join } from "node:path";

/** The Debian package of each program. */
const packages = {
  cargo: "cargo",
  cc: "gcc",
  chromium: "chromium",
  curl: "curl",
  debootstrap: "debootstrap",
  go: "golang",
  helm: "kubernetes-helm",
  initdb: "postgresql",
  javac: "default-jdk-headless",
  lintian: "lintian",
  make: "make",
  mongod: "mongodb",
  mvn: "maven",
  patchelf: "patchelf",
  pgbouncer: "pgbouncer",
  php: "php-cli php-redis php-symfony-lock php-symfony-cache",
  "php-laravel": "php-cli php-redis php-laravel-framework",
  pip3: "python3-pip",
  psql: "postgresql-client",
  python3: "python3-venv",
  "python3-psycopg": "python3-psycopg",
  "python3-redis": "python3-redis",
  "redis-server": "redis-server",
  "redis-server-8": "redis-server=8.8, and link its redis-server under this name",
  "redis-cli": "redis-tools",
  "redis-benchmark": "redis-tools",
  "ruby-rails": "ruby-railties ruby-redis ruby-connection-pool",
  openssl: "openssl",
  script: "bsdutils",
  docker: "docker.io",
  "docker-compose": "docker-compose",
  dockerd: "docker.io",
  haproxy: "haproxy",
  ip: "iproute2",
  iptables: "iptables",
  java: "default-jre-headless",
  mount: "mount",
  nsenter: "util-linux",
  prlimit: "util-linux",
  prometheus: "prometheus",
  promtool: "prometheus",
  setpriv: "util-linux",
  strace: "strace",
  umount: "mount",
  unshare: "util-linux",
} as const;

export type Program = keyof typeof packages;

/** A framework counts as installed if Debian's package has this file. */
const frameworks: Partial<Record<Program, string>> = {
  "php-laravel": "/usr/share/php/Illuminate/autoload.php",
  "ruby-rails": "/usr/bin/rails",
};

/** Debian installs network tools here, outside an ordinary user's `PATH`. */
const systemFolders = ["/usr/sbin", "/sbin"];

/** Debian keeps PostgreSQL's server programs off `PATH`, in one directory per major version. */
const POSTGRESQL = "/usr/lib/postgresql";
if (existsSync(POSTGRESQL)) {
  systemFolders.push(...readdirSync(POSTGRESQL).map((major) => join(POSTGRESQL, major, "bin")));
}

/**
 * The absolute path of a program on `PATH` or among the system's own, or null. For `python3-MODULE`, it
 * is the path of the interpreter that can import Debian's package of that module.
 */
export function findProgram(program: Program): string | null {
  const file = frameworks[program];
  if (file !== undefined) return existsSync(file) ? file : null;
  const module = /^python3-(\w+)$/.exec(program)?.[1];
  if (module !== undefined) {
    return existsSync(`/usr/lib/python3/dist-packages/${module}`) ? "/usr/bin/python3" : null;
  }
  for (const directory of [...(process.env["PATH"] ?? "").split(delimiter), ...systemFolders]) {
    const path = join(directory, program);
    try {
      accessSync(path, constants.X_OK);
      return path;
    } catch {
      // Not in this folder; the next may have it.
    }
  }
  return null;
}

/** Returns a message for each program that is not installed. */
export function missingPrograms(needed: readonly Program[]): string[] {
  return needed
    .filter((program) => findProgram(program) === null)
    .map((program) => {
      // Debian has no Helm, MongoDB or Redis 8.8.
      const isFromConda = ["helm", "mongod", "redis-server-8"].includes(program);
      const install = isFromConda ? "micromamba create -c conda-forge" : "apt-get install";
      return `${program} is not installed (${install} ${packages[program]})`;
    });
}
