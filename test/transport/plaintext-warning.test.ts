/** Checks which ports the warning about plaintext names. */
import * as assert from "uvu/assert";
import { loadConfiguration } from "../../src/config/load.ts";
import { plaintextWarning } from "../../src/node/plaintext-warning.ts";
import { suite } from "../support/suite.ts";

const CERTIFICATE = "--tls-cert-file node.pem --tls-key-file node.key";
const OTHERS = "--redlock-port 7001 --sentinel-port 7002 --cluster-port 7003";

function reportedPorts(options: string): string[] {
  const loaded = loadConfiguration({
    argv: options.split(" "),
    env: {},
    workingDirectory: "/",
    readFile: () => Buffer.alloc(0),
  });
  if (!loaded.ok) throw new Error(loaded.message);
  return plaintextWarning(loaded.configuration)?.match(/\d{4}|random/g) ?? [];
}

suite("transport/plaintext-warning", (test) => {
  test("a node without a certificate, or with only TLS ports, has no warning", () => {
    assert.equal(reportedPorts(`--http-port 8080 ${OTHERS}`), []);
    assert.equal(
      reportedPorts(`${CERTIFICATE} --port 0 --tls-port 6380 --https-port 8443 ${OTHERS}`),
      [],
    );
  });

  test("a certificate without tls-port is reported", () => {
    assert.equal(reportedPorts(CERTIFICATE), ["6379"]);
    assert.equal(reportedPorts(`${CERTIFICATE} --port 0`), ["random"]);
    assert.equal(reportedPorts(`${CERTIFICATE} --port 0 --https-port 8443`), ["random"]);
  });

  test("every plaintext port of a node with a TLS port is reported", () => {
    const secure = `${CERTIFICATE} --tls-port 6380 ${OTHERS}`;
    assert.equal(reportedPorts(secure), ["6379", "7001", "7002", "7003"]);
    assert.equal(reportedPorts(`${secure} --tls-cluster yes`), ["6379"]);
    assert.equal(reportedPorts(`${secure} --port 0 --http-port 8080`), ["8080"]);
  });
});
