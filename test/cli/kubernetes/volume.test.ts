/** Which volumes of the chart's pods may bootstrap. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { ApiFailure } from "../../../src/cli/kubernetes/api.ts";
import { prepareVolume, type VolumeSettings } from "../../../src/cli/kubernetes/volume.ts";
import type { Logger } from "../../../src/node/log.ts";
import { storeVerdict } from "../../../src/node/verdict-file.ts";
import { BOOTSTRAP_SIGNAL, DATA_FILE, RESTORE_SIGNAL } from "../../../src/storage/format.ts";
import type { Verdict } from "../../../src/transport/verdict.ts";
import { configurationOf } from "../../docker/manifest.ts";
import { suite } from "../../support/suite.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";
import { FakeApi } from "./fake-api.ts";

const addressOf = (ordinal: number): string => `paxlock-${ordinal}.paxlock-nodes:16379`;

class Pods extends FakeApi {
  #parent = "";

  static run(body: (pods: Pods) => Promise<void>): () => Promise<void> {
    return () =>
      withTemporaryDirectory((parent) => {
        const pods = new Pods();
        pods.#parent = parent;
        return body(pods);
      });
  }

  volume(...files: readonly string[]): string {
    const directory = mkdtempSync(join(this.#parent, "volume-"));
    for (const name of files) writeFileSync(join(directory, name), "data");
    return directory;
  }

  /** Returns the files with which the node would start. */
  async start(
    ordinal: number,
    directory = this.volume(),
    changes: Partial<VolumeSettings> = {},
  ): Promise<string[]> {
    const peers = [1, 2, 3].map((id) => ({ id, address: addressOf(id) }));
    const settings = {
      directory,
      peers,
      peerAddress: addressOf(ordinal),
      clusterId: "a",
      awaitsRestore: false,
    };
    await prepareVolume(this.api, { ...settings, ...changes }, () => undefined);
    return readdirSync(directory).sort();
  }
}

function condemn(directory: string, kind: Verdict["kind"]): void {
  const verdict = { kind, peer: 2, reason: "it is so" };
  storeVerdict({ ...configurationOf({}), directory }, verdict, "0a", {} as Logger);
}

suite("kubernetes/volume", (_, test) => {
  test(
    "only the first volume of each founding pod may bootstrap, and only once",
    Pods.run(async (pods) => {
      const volume = pods.volume();
      assert.equal(await pods.start(1, volume), [BOOTSTRAP_SIGNAL]);
      assert.equal(await pods.start(1, volume), [BOOTSTRAP_SIGNAL]);
      assert.equal(await pods.start(1), []);
      assert.equal(await pods.start(2), [BOOTSTRAP_SIGNAL]);
      assert.equal(await pods.start(4), []);
      rmSync(join(volume, BOOTSTRAP_SIGNAL));
      assert.equal(await pods.start(1, volume), []);
      assert.equal(await pods.start(1, volume, { clusterId: "b", awaitsRestore: true }), [
        RESTORE_SIGNAL,
      ]);
    }),
  );

  test(
    "of two volumes that start together, one may bootstrap",
    Pods.run(async (pods) => {
      assert.equal((await Promise.all([pods.start(1), pods.start(1)])).flat(), [BOOTSTRAP_SIGNAL]);
    }),
  );

  test(
    "a lost reply does not use up the bootstrap",
    Pods.run(async (pods) => {
      const volume = pods.volume();
      const { api } = pods;
      const lossy: typeof api = async (...request) => {
        await api(...request);
        throw new ApiFailure(0, "timeout");
      };
      Object.assign(pods, { api: lossy });
      assert.instance(await pods.start(1, volume).catch((thrown: unknown) => thrown), ApiFailure);
      assert.not.ok(readdirSync(volume).includes(BOOTSTRAP_SIGNAL));
      Object.assign(pods, { api });
      assert.equal(await pods.start(1, volume), [BOOTSTRAP_SIGNAL]);
    }),
  );

  test(
    "a node whose records are missing starts without the API, and then keeps every pod from bootstrapping",
    Pods.run(async (pods) => {
      const volume = pods.volume(DATA_FILE);
      pods.writesLeft = 1;
      assert.equal(await pods.start(3, volume), [DATA_FILE]);
      pods.writesLeft = Infinity;
      await pods.start(3, volume);
      assert.equal([await pods.start(1), await pods.start(2), await pods.start(3)], [[], [], []]);
    }),
  );

  test(
    "a founder that restarts early leaves the others their bootstrap",
    Pods.run(async (pods) => {
      await pods.start(1);
      await pods.start(1, pods.volume(DATA_FILE));
      assert.equal(await pods.start(2), [BOOTSTRAP_SIGNAL]);
    }),
  );

  test(
    "the data of a removed node replaces any that was set aside, and other verdicts stay",
    Pods.run(async (pods) => {
      const volume = pods.volume(DATA_FILE);
      for (const name of ["lost+found", "removed-earlier"]) mkdirSync(join(volume, name));
      condemn(volume, "rolled-back");
      assert.ok((await pods.start(4, volume)).includes("verdict.txt"));
      condemn(volume, "removed");
      const [kept, aside = "", ...others] = await pods.start(4, volume);
      assert.equal([kept, others], ["lost+found", []]);
      assert.equal(readdirSync(join(volume, aside)).sort(), [DATA_FILE, "verdict.txt"]);
    }),
  );
});
