/** Runs the manual's recipes for a second connection in their frameworks: as a tenant behind an agent, beside a real Redis. */
// runner: release (installs and runs five frameworks)
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { appRules } from "../../src/cli/init/client-files.ts";
import { printed } from "../sdk/printed.ts";
import { withAgent } from "../support/agent-process.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { taken } from "../support/moves.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import { withRedisServer } from "../support/redis-server.ts";
import { suite } from "../support/suite.ts";
import { javaOptions, pathOf, python } from "./toolchains.ts";

const LIMIT_MS = 180_000;

function recipe(language: string): string {
  const block = new RegExp(`(?<=runs this recipe -->\\n\\n\`{3}${language}\\n)[^\`]*`, "g");
  return printed("migrating-from-redis.md", block).join("");
}

/** The program must end with the lock `order:7` held, and the key `page` cached. */
async function check(
  files: Readonly<Record<string, string>>,
  command: string,
  ...args: string[]
): Promise<void> {
  await withRedisServer({}, (redis) =>
    withPaxlock({}, async (node) => {
      const admin = await node.client();
      await taken(admin, "TENANT", "SET", "shop");
      await taken(admin, "ACL", "SETUSER", "shop", "on", ">s3cret", ...appRules("shop"));
      await withAgent({ nodes: [node.port] }, async ({ port }) => {
        const cwd = redis.directory;
        for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text);
        const env = {
          ...process.env,
          REDIS_URL: `redis://127.0.0.1:${redis.port}`,
          LOCK_URL: `redis://shop:s3cret@localhost:${port}`,
          ...{ LOCK_PORT: String(port), LOCK_USER: "shop", LOCK_PASSWORD: "s3cret" },
        };
        const program = new ManagedProcess({ command, args, cwd, env });
        assert.is((await program.waitForExit(LIMIT_MS)).code, 0, program.describe());
      });
      await admin.call("AUTH", "shop", "s3cret");
      assert.match(JSON.stringify(await admin.call("KEYS", "*")), /^\["[^"]*order:7"\]$/);
      assert.match(
        JSON.stringify(await (await redis.client()).call("KEYS", "*")),
        /^\["[^"]*page"\]$/,
      );
    }),
  );
}

const options = { timeoutMs: 900_000 };

suite(
  "migration/recipes for Django",
  (test) => {
    test("Django locks in Paxlock and caches in Redis", async () => {
      await check({ recipe: recipe("python") }, await python(), pathOf("python/recipe.py"));
    });
  },
  { ...options, needs: ["redis-server", "python3"] },
);

suite(
  "migration/recipes for Laravel",
  (test) => {
    test("Laravel locks in Paxlock and caches in Redis", async () => {
      await check({ recipe: recipe("php") }, "php", pathOf("php/recipe.php"));
    });
  },
  { ...options, needs: ["redis-server", "php-laravel"] },
);

suite(
  "migration/recipes for Spring",
  (test) => {
    test("Spring Boot locks in Paxlock and caches in Redis", async () => {
      const application = readFileSync(pathOf("java/Recipe.java"), "utf8");
      const source = application.replace("// RECIPE", () => recipe("java"));
      await check({ "Recipe.java": source }, "java", ...(await javaOptions()), "Recipe.java");
    });
  },
  { ...options, needs: ["redis-server", "javac", "mvn"] },
);

suite(
  "migration/recipes for Rails",
  (test) => {
    test("Rails locks in Paxlock and caches in Redis", async () => {
      await check({ recipe: recipe("ruby") }, "ruby", pathOf("ruby/recipe.rb"));
    });
  },
  { ...options, needs: ["redis-server", "ruby-rails"] },
);

suite(
  "migration/recipes for Node.js",
  (test) => {
    test("redlock locks in Paxlock while ioredis caches in Redis", async () => {
      const path = (name: string): string =>
        JSON.stringify(createRequire(import.meta.url).resolve(name));
      const source = `
        const require = (await import("node:module")).createRequire(import.meta.url);
        const [{ Redis }, { default: Redlock }] = [require(${path("ioredis")}), require(${path("redlock5")})];
        ${recipe("js")}
        await (await locks.acquire(["order:7"], 600_000)).release();
        await locks.acquire(["order:7"], 600_000);
        await new Redis(process.env.REDIS_URL).set("page", "text");
        process.exit(0);`;
      await check({ "shop.mjs": source }, process.execPath, "shop.mjs");
    });
  },
  { ...options, needs: "redis-server" },
);
