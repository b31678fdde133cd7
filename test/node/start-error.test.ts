/** Each startup error is one line that says how to fix the problem. */
import * as assert from "uvu/assert";
import * as errors from "../../src/node/start-error.ts";
import { StartError } from "../../src/node/start-error.ts";
import { suite } from "../support/suite.ts";

suite("node/start-error", (test) => {
  test("a listen failure gives a one-line error that names the option to change", () => {
    const codes: [string, string, RegExp][] = [
      ["EADDRINUSE", "port-taken", /:6379 is in use .*--port/],
      ["EACCES", "port-forbidden", /may not listen on .*--port/],
      ["EADDRNOTAVAIL", "address-not-available", /not an address of this machine; .*--bind/],
      ["ENOTFOUND", "address-not-available", /cannot resolve .*; .*--bind/],
    ];
    for (const [code, expected, message] of codes) {
      const error = listening({ code });
      assert.instance(error, StartError);
      if (!(error instanceof StartError)) continue;
      assert.is(error.code, expected);
      assert.is(error.exitCode, 1);
      assert.match(error.message, message);
      assert.not.match(error.message, /\n/);
    }
  });

  test("a foreign address from --peers points to the node ID first", () => {
    const thrown = Object.assign(new Error("no"), { code: "EADDRNOTAVAIL" });
    const asked = { address: "10.0.0.1", port: 16379, addressOption: "--peer-bind", listedNode: 1 };
    assert.match(String(errors.listenError(thrown, asked)), /for node 1, so correct --node-id/);
  });

  test("an unusable data directory gives a one-line error with its path and --dir", () => {
    for (const [code, expected] of [
      ["EACCES", "folder-unwritable"],
      ["EROFS", "folder-unwritable"],
      ["ENOTDIR", "folder-unwritable"],
      ["ENOSPC", "folder-full"],
    ] as const) {
      const error = errors.folderError(Object.assign(new Error("no"), { code }), "/data");
      assert.instance(error, StartError);
      if (!(error instanceof StartError)) continue;
      assert.equal([error.code, error.exitCode], [expected, 1]);
      assert.match(error.message, new RegExp(`/data .*${code}.*--dir$`));
    }
  });

  test("a multi-line startup error is reduced to one line", () => {
    assert.is(new StartError("folder-damaged", "one\n  two").message, "one two");
  });

  test("an invalid option has exit code 2", () => {
    assert.is(new StartError("bad-option", "x").exitCode, 2);
  });

  test("a listen error names the one address that failed, even if several are configured", () => {
    const taken = listening({ code: "EADDRINUSE", address: "::1" });

    assert.instance(taken, StartError);
    assert.match(String(taken), /\[::1\]:6379 is in use/);
    assert.match(
      String(listening({ code: "ENOTFOUND", hostname: "nowhere" })),
      /host name nowhere/,
    );
  });

  test("errors other than system errors are passed on unchanged", () => {
    const bug = new TypeError("wrong");

    assert.is(errors.listenError(bug, { address: "a", port: 1 }), bug);
    assert.is(errors.folderError(bug, "/data"), bug);
    assert.is(errors.folderError(null, "/data"), null);
  });
});

function listening(fields: Record<string, unknown>): unknown {
  const thrown = Object.assign(new Error("listen"), fields);
  return errors.listenError(thrown, { address: "127.0.0.1, ::1", port: 6379 });
}
