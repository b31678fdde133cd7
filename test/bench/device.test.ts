/** Finding the block device whose written sectors the peer comparison reports. */
// runner: slow
import { randomBytes } from "node:crypto";
import {
  closeSync,
  fsyncSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import {
  deviceBytes,
  deviceName,
  findDevice,
  mountSource,
  writtenBytes,
} from "../../bench/peers/device.ts";
import { usageOf, usedSince } from "../../bench/peers/usage.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

const MOUNTS = `
22 27 0:21 / /proc rw,relatime - proc proc rw
27 1 254:0 / / rw,relatime - ext4 /dev/vda rw,discard
31 27 0:25 / /data rw,relatime - tmpfs hidden rw
40 27 0:30 /@data /data rw,relatime shared:1 master:2 - btrfs /dev/mapper/my\\040disk rw,subvolid=257
41 40 0:31 / /data/in\\040memory rw - tmpfs tmpfs rw
`;
const MEBIBYTE = 1024 * 1024;

function writeSynced(path: string, bytes: Uint8Array): void {
  const descriptor = openSync(path, "w");
  writeSync(descriptor, bytes);
  fsyncSync(descriptor);
  closeSync(descriptor);
}

suite("benchmark's device", (test, linuxTest) => {
  test("a device's written bytes are its written sectors times 512, and exclude reads", () => {
    const text =
      "  518674    52272 12512362   325587 67061776  2657196 1232130664 17581869        0  2767220\n";
    assert.is(writtenBytes(text), 1_232_130_664 * 512);
    assert.throws(() => writtenBytes("1 2 3 4 5 6\n"), /no sectors written/);
    assert.throws(() => writtenBytes("1 2 3 4 5 6 many 8\n"), /no sectors written/);
  });

  test("a device's number has 12 bits of major and 20 of minor, the latter in two parts", () => {
    assert.is(deviceName(0xfe00), "254:0");
    assert.is(deviceName(0x0801), "8:1");
    assert.is(deviceName(0x10305), "259:5");
    assert.is(deviceName(0xabcfffde), "4095:703710");
  });

  test("mountSource selects the innermost and most recent mount", () => {
    assert.is(mountSource(MOUNTS, "/srv/run"), "/dev/vda");
    assert.is(mountSource(MOUNTS, "/"), "/dev/vda");
    assert.is(mountSource(MOUNTS, "/data"), "/dev/mapper/my disk");
    assert.is(mountSource(MOUNTS, "/data/run"), "/dev/mapper/my disk");
    assert.is(mountSource(MOUNTS, "/database"), "/dev/vda");
    assert.is(mountSource(MOUNTS, "/data/in memory/run"), "tmpfs");
    assert.is(mountSource("", "/data"), null);
  });

  linuxTest("a folder in memory has no device", () => {
    const directory = mkdtempSync("/dev/shm/paxlock-test-");
    try {
      assert.is(findDevice(directory), null);
    } finally {
      rmSync(directory, { recursive: true });
    }
  });

  linuxTest("a device whose counters never change is treated as unknown", async () => {
    await withTemporaryDirectory((directory) => {
      const device = join(directory, deviceName(statSync(directory).dev));
      mkdirSync(device);
      writeFileSync(join(device, "stat"), "0 0 0 0 0 0 0 0 0 0 0\n");
      assert.is(findDevice(directory, directory), null);
    });
  });

  linuxTest(
    "a directory's device counts fsynced writes, and the probe leaves no files",
    async () => {
      await withTemporaryDirectory((directory) => {
        const device = findDevice(directory);
        assert.equal(readdirSync(directory), []);
        // A container without its own disk has no device to check.
        if (device === null) return;
        const before = deviceBytes(device);
        writeSynced(join(directory, "file"), randomBytes(MEBIBYTE));
        assert.ok(deviceBytes(device) - before >= MEBIBYTE);
      });
    },
  );

  linuxTest("the device usage between two samples is unknown if either sample lacks it", () => {
    const unknown = usageOf([process.pid], null);
    const known = { processorSeconds: 1_000_000, deviceBytes: 8_192 };
    assert.is(unknown.deviceBytes, null);
    assert.is(usedSince(unknown, known).deviceBytes, null);
    assert.is(usedSince(known, unknown).deviceBytes, null);
    assert.is(usedSince({ ...known, deviceBytes: 8_000 }, known).deviceBytes, 192);
  });
});
