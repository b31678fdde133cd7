/**
 * Tests the built `paxlock/client` package: import by name, types under strict compiler settings, and password
 * authentication.
 */
// runner: release
import { execFileSync } from "node:child_process";
import { copyFileSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { buildSync } from "esbuild";
import * as assert from "uvu/assert";
import { createClient, RefusedError } from "../../src/client/index.ts";
import { SIMULATOR_NODE } from "../sim/simulator-node.ts";
import { runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

const root = fileURLToPath(new URL("../../", import.meta.url));

const USER = `import { createClient, LockLostError, type Lock, type LossReason } from "paxlock/client";

await using client = createClient({ addresses: [process.argv[2] ?? ""] });
const tokens: bigint[] = [];
for (let round = 0; round < 2; round += 1) {
  const lock: Lock = await client.acquire("a", { waitMs: 1_000 });
  tokens.push(lock.token);
  // @ts-expect-error a token is no number
  const token: number = lock.token;
  const why: LossReason | undefined = lock.signal.reason?.reason;
  // @ts-expect-error the reason of a loss is no text
  const text: string | undefined = lock.signal.reason;
  const asked: string | undefined = lock.revoked.reason?.said;
  if (why ?? text ?? asked) throw new Error("not lost");
  if (lock.signal.reason instanceof LockLostError) throw new Error(String(token));
  await lock.downgrade();
  await lock.upgrade({ waitMs: 1_000 });
  const stop: AbortSignal = AbortSignal.any([lock.signal, lock.revoked]);
  stop.throwIfAborted();
  await lock.release();
}
await client.withLock("a", {}, async (_, signal) => {
  const reason: LockLostError | undefined = signal.reason;
  await Promise.resolve(reason);
});
console.log((tokens[1] ?? 0n) > (tokens[0] ?? 0n));
`;

const SETTINGS = {
  compilerOptions: {
    strict: true,
    exactOptionalPropertyTypes: true,
    module: "NodeNext",
    target: "ES2022",
    // Omits the DOM types, which would take most of the checking time.
    lib: ["ES2023"],
    types: ["node"],
  },
  include: ["user.ts"],
};

/** Compiler settings of older CommonJS projects, which use `require` and ignore `exports`. */
const OLD_SETTINGS = {
  compilerOptions: {
    ...{ strict: true, module: "commonjs", moduleResolution: "node10", target: "ES2020" },
    ...{ types: ["node"], skipLibCheck: true },
  },
  include: ["user.ts"],
};

const OLD_USER = `import { createClient, type Lock } from "paxlock/client";

export async function read({ token }: Lock): Promise<bigint> {
  // @ts-expect-error a token is no number
  const wrong: number = token;
  return Promise.resolve(token ?? wrong);
}
console.log(typeof createClient);
`;

function compile(folder: string): void {
  const compiler = join(root, "node_modules/typescript/bin/tsc");
  execFileSync(SIMULATOR_NODE, [compiler, "-p", folder], { stdio: "inherit" });
}

/** Flags that make Node behave as before 20.19, when `require` could not load ES modules. */
const OLD_NODE = ["--no-experimental-require-module"].filter((flag) =>
  process.allowedNodeEnvironmentFlags.has(flag),
);

/**
 * A program that mixes CommonJS and ES modules. The classes have private fields, so two copies of their types
 * would be incompatible.
 */
const MIXED = {
  "required.cts": `import client = require("paxlock/client");
export = client;
`,
  "user.mts": `import * as imported from "paxlock/client";
import required from "./required.cjs";

const create: typeof imported.createClient = required.createClient;
const same = Object.entries(required).every(([name, value]) => Reflect.get(imported, name) === value);
console.log(typeof create, same);
`,
};

/** The test runner has already built the package, unless this file is run by hand. */
let isBuilt = process.env["PAXLOCK_TEST_BUILT"] !== undefined;

/** Installs `paxlock/client` in the project in `folder`. */
function install(folder: string): void {
  const built = join(folder, "node_modules/paxlock");
  mkdirSync(built, { recursive: true });
  copyFileSync(join(root, "package.json"), join(built, "package.json"));
  if (!isBuilt) execFileSync("npm", ["run", "--silent", "build"], { cwd: root, stdio: "inherit" });
  isBuilt = true;
  symlinkSync(join(root, "dist"), join(built, "dist"), "dir");
  symlinkSync(join(root, "node_modules"), join(built, "node_modules"), "dir");
  symlinkSync(join(root, "node_modules/@types"), join(folder, "node_modules/@types"), "dir");
}

suite(
  "client/package",
  (test) => {
    test("a user's program compiles against the types, runs, and ends by itself", async () => {
      await withTemporaryDirectory(async (folder) => {
        install(folder);
        writeFileSync(join(folder, "package.json"), '{ "type": "module" }\n');
        writeFileSync(join(folder, "tsconfig.json"), JSON.stringify(SETTINGS));
        writeFileSync(join(folder, "user.ts"), USER);
        compile(folder);

        await withPaxlock({ args: ["--groups", "2"] }, ({ port }) => {
          const program = [join(folder, "user.js"), `127.0.0.1:${port}`];
          const output = execFileSync(process.execPath, program, { timeout: 20_000 });
          assert.is(output.toString(), "true\n");
        });
      });
    });

    test("a program compiles and runs as CommonJS, with the module resolution of old projects", async () => {
      await withTemporaryDirectory((folder) => {
        install(folder);
        writeFileSync(join(folder, "package.json"), "{}\n");
        writeFileSync(join(folder, "tsconfig.json"), JSON.stringify(OLD_SETTINGS));
        writeFileSync(join(folder, "user.ts"), OLD_USER);
        compile(folder);

        const output = execFileSync(process.execPath, [...OLD_NODE, join(folder, "user.js")]);
        assert.is(output.toString(), "function\n");
      });
    });

    test("require and import return the same client classes, also through a bundler", async () => {
      await withTemporaryDirectory((folder) => {
        install(folder);
        for (const [name, text] of Object.entries(MIXED)) writeFileSync(join(folder, name), text);
        // The Node16 run also checks the package's own type declarations.
        for (const more of [
          { module: "Preserve", moduleResolution: "bundler", skipLibCheck: true, noEmit: true },
          { module: "Node16" },
        ]) {
          const compilerOptions = { ...SETTINGS.compilerOptions, ...more };
          writeFileSync(join(folder, "tsconfig.json"), JSON.stringify({ compilerOptions }));
          compile(folder);
        }
        const [user, outfile] = [join(folder, "user.mjs"), join(folder, "bundle.cjs")];
        buildSync({ entryPoints: [user], outfile, bundle: true, platform: "node" });

        for (const program of [user, outfile]) {
          const output = execFileSync(process.execPath, [...OLD_NODE, program]);
          assert.is(output.toString(), "function true\n");
        }
      });
    });

    test("the client sends its password, and fails immediately with a wrong or missing one", async () => {
      await withPaxlock(
        { args: ["--groups", "2", "--requirepass", "s3cret"] },
        async ({ port }) => {
          const addresses = [`127.0.0.1:${port}`];
          for (const waitMs of [0, 5_000]) {
            const client = createClient({ addresses, password: "s3cret", db: 3, name: "mine" });
            assert.is(await client.withLock("a", { waitMs }, async () => Promise.resolve(1)), 1);
            await client.close();
            for (const password of ["wrong", undefined]) {
              const other = createClient({
                addresses,
                ...(password !== undefined && { password }),
              });
              const thrown: unknown = await other.acquire("a", { waitMs }).then(
                () => null,
                (error: unknown) => error,
              );
              await other.close();
              assert.instance(thrown, RefusedError, String(thrown));
              assert.match((thrown as Error).message, "pass the correct password");
            }
          }
          const at = ["--port", String(port)];
          const right = await runPaxlock(["exec", ...at, "--requirepass", "s3cret", "a", "true"]);
          const none = await runPaxlock(["exec", ...at, "a", "true"]);
          assert.equal([right.code, right.stderr], [0, ""]);
          assert.is(none.code, 1);
          assert.match(none.stderr, "NOAUTH");
        },
      );
    });
  },
  { timeoutMs: 120_000 },
);
