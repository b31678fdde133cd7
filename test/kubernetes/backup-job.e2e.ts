/** The script of the backup CronJob, on a volume of 1 MB. */
// runner: release
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import type { CronJob } from "kubernetes-types/batch/v1.d.ts";
import * as assert from "uvu/assert";
import { find, render } from "./chart.ts";
import { paxlockCommand, withPaxlock } from "../support/paxlock-process.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

/** Runs `prepare` and then the job. Returns the remaining files, with "new" for the job's backup. */
async function filesAfter(prepare: string, port: number): Promise<string> {
  const { command, args, env } = paxlockCommand([]);
  const program = [command, ...args].map((word) => `'${word}'`).join(" ");
  const { spec } = find<CronJob>(render({ backup: { enabled: true } }), "CronJob");
  const script = spec?.jobTemplate.spec?.template.spec?.containers[0]?.command?.at(-1) ?? "";
  const job = `paxlock() { ${program} "$@"; }\n${script.replace("rediss://paxlock:6379", `127.0.0.1:${port}`)}`;
  const steps = `mount -t tmpfs -o size=1m none "$1" && cd "$1" || exit
    fill() { for name; do head -c 256k /dev/zero > "$name"; done; }
    ${prepare}
    sh -ec "$0" >&2; LC_ALL=C ls -A`;
  return withTemporaryDirectory(async (volume) => {
    const { stdout } = await promisify(execFile)(
      "unshare",
      ["-rm", "sh", "-c", steps, job, volume],
      { env },
    );
    return stdout
      .replace(/paxlock-|\.backup/g, "")
      .replace(/\w+Z/, "new")
      .trim()
      .replaceAll("\n", " ");
  });
}

const THREE = "fill paxlock-01.backup paxlock-02.backup paxlock-03.backup";

suite(
  "docker/backup-job",
  (test) => {
    test("the job deletes backups early only if the new one does not fit, and never the newest", async () => {
      await withPaxlock({}, async ({ port }) => {
        assert.is(await filesAfter("", port), "new");
        assert.is(await filesAfter(`${THREE} .unverified.0a.partial`, port), "01 02 03 new");
        assert.is(await filesAfter(`${THREE} paxlock-04.backup`, port), "02 03 04 new");
        assert.is(
          await filesAfter("touch paxlock-01.backup; fill paxlock-02.backup x y z", port),
          "02 x y z",
        );
        assert.is(
          await filesAfter(`${THREE} paxlock-04.backup; touch -d 2000-01-01 *`, port),
          "new",
        );
        const failing = "export PAXLOCK_REQUIREPASS_FILE=missing";
        assert.is(
          await filesAfter(`${THREE}; touch -d 2000-01-01 *; ${failing}`, port),
          "01 02 03",
        );
      });
    });
  },
  { needs: ["helm", "unshare", "mount", "namespaces"], timeoutMs: 90_000 },
);
