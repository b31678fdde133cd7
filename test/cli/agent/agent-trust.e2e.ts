/** Tests the warning for a real agent whose node has got a certificate from another CA. */
// runner: release
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { withAgent } from "../../support/agent-process.ts";
import { runPaxlock, withPaxlock } from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import { suite } from "../../support/suite.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";
import { untilWith } from "../../support/until.ts";
import { Authority } from "../../transport/certificates.ts";

const until = untilWith({ limitMs: 100_000, everyMs: 1_000, slowestMs: 2_000 });

const WARNING = "1 agent would reject the node's certificate at the next connection";

suite(
  "cli/agent-trust",
  (test) => {
    test("status warns until the agent's CAs cover the node's renewed certificate", () =>
      withTemporaryDirectory(async (scratch) => {
        const issue = async (name: string) => {
          mkdirSync(join(scratch, name));
          return (await Authority.create(join(scratch, name), "ca")).sign("node");
        };
        const [first, second] = [await issue("first"), await issue("second")];
        const port = await freePort();
        const tls = ["--tls-cert-file", first.cert, "--tls-key-file", first.key];
        const args = ["--tls-port", String(port), "--tls-auth-clients", "no", ...tls];
        await withPaxlock({ args }, async (node) => {
          const status = async (): Promise<string> =>
            (await runPaxlock(["status", "--port", String(node.port)])).stdout;
          const nodes = [`rediss://127.0.0.1:${port}`];
          await withAgent({ nodes, args: ["--tls-ca-cert-file", first.ca] }, async () => {
            await until("the agent has reported", async () =>
              (await runPaxlock(["agents", "--json", "--port", String(node.port)])).stdout.includes(
                "usableNodes",
              ),
            );
            assert.not.match(await status(), WARNING);
            for (const file of ["cert", "key"] as const) copyFileSync(second[file], first[file]);
            await until("status warns", async () => (await status()).includes(WARNING));
            writeFileSync(first.ca, readFileSync(second.ca), { flag: "a" });
            await until("the warning ends", async () => !(await status()).includes(WARNING));
          });
        });
      }));
  },
  { timeoutMs: 240_000, needs: "openssl" },
);
