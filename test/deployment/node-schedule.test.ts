/** The warning of `npm run pack:linux` about an unmaintained runtime. */
import * as assert from "uvu/assert";
import { maintenanceWarning } from "../../.build/linux/node-schedule.ts";
import { suite } from "../support/suite.ts";

suite("deployment/node-schedule", (test) => {
  test("a runtime causes a warning from the day after its maintenance ends", () => {
    for (const [version, end] of [
      ["20.20.2", "2026-04-30"],
      ["21.7.3", "2024-06-01"],
      ["24.0.0", "2028-04-30"],
      ["25.1.0", "2026-06-01"],
      ["26.15.1", "2029-04-30"],
      ["27.0.0", "2030-04-30"],
    ] as const) {
      const lastMoment = Date.parse(`${end}T23:59:59.999Z`);
      assert.is(maintenanceWarning(version, new Date(lastMoment)), null, version);
      assert.match(maintenanceWarning(version, new Date(lastMoment + 1)) ?? "", `since ${end}`);
    }
  });
});
