/** Pins the Lua build, which is part of the log format. */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import * as assert from "uvu/assert";
import { luaNotices, meteredLua } from "../../../.build/lua.ts";
import manifest from "../../../package.json" with { type: "json" };
import { isPinned } from "../../../src/node/lua/files.ts";
import { suite } from "../../support/suite.ts";

const SHA_256 = "cba969b97e8a319eba8996b5df488aed5cdd22a56f2de53b42598e474014e610";

suite(
  "script/lua-version",
  (test) => {
    /*
     * An old log must replay identically. Before replacing this Lua build, show that scripts have the same
     * results, errors, step counts and memory use in both builds. Otherwise keep the old build for states below a
     * new feature level.
     */
    test("the Lua build is unchanged, so that old logs replay identically", () => {
      const main = createRequire(import.meta.url).resolve("wasmoon-lua5.1");
      const bytes = readFileSync(join(dirname(main), "liblua5.1.wasm"));

      assert.is(createHash("sha256").update(bytes).digest("hex"), SHA_256);
      assert.is(manifest.dependencies["wasmoon-lua5.1"], "1.18.10", "npm installs no other");
    });

    test("the interpreter ships with the notices of everything that it contains", () => {
      const holders = [
        "Lua.org, PUC-Rio",
        "Gabriel Francisco",
        "Emscripten authors",
        "Rich Felker",
      ];
      for (const holder of holders) assert.match(luaNotices(), new RegExp(`Copyright .*${holder}`));
    });

    test("the build step produces the pinned metered interpreter", async () => {
      assert.ok(isPinned(await meteredLua()));
    });
  },
  { timeoutMs: 60_000 },
);
