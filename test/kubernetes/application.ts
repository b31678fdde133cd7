/** Two pods of `counter.ts` behind their sidecars. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ContainerStatus } from "kubernetes-types/core/v1.d.ts";
import ts from "typescript";
import * as assert from "uvu/assert";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { applicationChart } from "./chart.ts";
import { LIMIT, until, type Namespace } from "./cluster.ts";

export class Application {
  readonly #namespace: Namespace;

  private constructor(namespace: Namespace) {
    this.#namespace = namespace;
  }

  static async install(namespace: Namespace): Promise<Application> {
    await withTemporaryDirectory(async (directory) => {
      const source = readFileSync(new URL("counter.ts", import.meta.url), "utf8");
      const program = join(directory, "counter.js");
      writeFileSync(program, ts.transpile(source, { target: ts.ScriptTarget.ES2022 }));
      await namespace.sh(
        `helm install counter ${applicationChart(directory)} --set-file program=${program} --wait --timeout ${LIMIT}`,
      );
    });
    return new Application(namespace);
  }

  /** Waits until both pods have counted further, and checks that they have seen no problem and no second holder. */
  async check(): Promise<void> {
    const before = await this.#lines();
    const logs = await until("both pods count", async () => {
      const now = await this.#lines();
      assert.equal([...new Set(now.flat().filter((line) => !/^\d+$/.test(line)))], []);
      return now.every((lines, at) => lines.length > (before[at]?.length ?? 0)) && now;
    });
    // The logs are read at different times, so only the values up to the earlier end are complete.
    const last = Math.min(...logs.map((lines) => Number(lines.at(-1))));
    const values = logs
      .flat()
      .map(Number)
      .filter((value) => value <= last)
      .sort((a, b) => a - b);
    assert.is(
      values.findIndex((value, at) => value !== at + 1),
      -1,
      "each value is counted once",
    );
    assert.equal(await this.sidecarRestarts(), [0, 0]);
  }

  /** Waits until both pods count again after an outage, and checks how often they have started the counter at 1. */
  async untilResumed(starts: number): Promise<void> {
    const before = await this.#lines();
    await until("both pods count again", async () => {
      const added = (await this.#lines()).map((lines, at) => lines.slice(before[at]?.length));
      return added.every((lines) => /^\d+$/.test(lines.at(-1) ?? ""));
    });
    const all = (await this.#lines()).flat();
    assert.is(all.filter((line) => line === "1").length, starts);
  }

  /** Starts another pod, which needs a working Secret before its application can start. */
  async startAnotherPod(): Promise<void> {
    const pod = {
      spec: (await this.#namespace.pods("counter"))[0]?.spec,
      ...{ apiVersion: "v1", kind: "Pod", metadata: { name: "another" } },
    };
    await this.#namespace
      .sh(`kubectl create -f - <<'END'\n${JSON.stringify(pod).replace('"--eval"', '"--eval","setInterval(() => {}, 1e6)"')}\nEND
      kubectl wait pod/another --for condition=Ready --timeout ${LIMIT}
      kubectl delete pod another`);
  }

  async sidecarRestarts(): Promise<number[]> {
    return (await this.#sidecars()).map(({ restartCount }) => restartCount);
  }

  async freezeFirstSidecar(): Promise<void> {
    const [first] = await this.#sidecars();
    const id = first?.containerID?.replace("containerd://", "");
    await this.#namespace.sh(`ctr tasks kill --signal SIGSTOP ${id}`);
  }

  async #sidecars(): Promise<ContainerStatus[]> {
    const pods = await this.#namespace.pods("counter");
    return pods.flatMap(({ status }) => status?.initContainerStatuses ?? []);
  }

  #lines(): Promise<string[][]> {
    const read = async (ordinal: number): Promise<string[]> =>
      (await this.#namespace.sh(`kubectl logs counter-${ordinal} -c counter`)).match(/.+(?=\n)/g) ??
      [];
    return Promise.all([0, 1].map(read));
  }
}
