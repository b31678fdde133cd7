/** `test/agent/connector.e2e.ts` checks that this Node.js has the internal method. */
import * as assert from "uvu/assert";
import { adapterOf } from "../../../src/client/connector/flushable-tls.ts";
import { suite } from "../../support/suite.ts";

suite("client/connector/flushable-tls", (test) => {
  test("a runtime that cannot flush TLS writes causes one process warning", () => {
    const original = process.emitWarning.bind(process);
    const options: unknown[] = [];
    process.emitWarning = (_, given) => void options.push(given);
    try {
      assert.is(adapterOf({ _handle: { _parentWrap: { _handle: {} } } }), null);
      assert.is(adapterOf({}), null);
    } finally {
      process.emitWarning = original;
    }

    assert.equal(options, [{ code: "TLS_FLUSH_UNAVAILABLE" }]);
  });
});
