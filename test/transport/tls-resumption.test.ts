/** A resumed TLS session is subject to the same certificate check as a new one. */
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { connect, createServer, type ConnectionOptions } from "node:tls";
import * as assert from "uvu/assert";
import type { TlsFiles } from "../../src/base/tls-settings.ts";
import type { ClientTls } from "../../src/transport/tls.ts";
import {
  listenerOptions,
  loadClientTls,
  loadPeerTls,
  secureListener,
} from "../../src/transport/tls.ts";
import { contents } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { Authority } from "./certificates.ts";
import type { TestNode } from "./support.ts";
import { withNodes } from "./support.ts";

const VERSIONS = ["TLSv1.2", "TLSv1.3"] as const;

interface Call {
  readonly reply: string;
  readonly resumed: boolean;
  /** The options of this call, with the session that it received. */
  readonly again: ConnectionOptions;
}

/** Sends one line and collects the reply until the server closes the connection. */
function call(options: ConnectionOptions): Promise<Call> {
  return new Promise((resolve) => {
    const result = { reply: "", resumed: false, again: options };
    const socket = connect({ host: "127.0.0.1", ...options }, () => {
      result.resumed = socket.isSessionReused();
      socket.write("PING\r\n");
    });
    socket.on("session", (session: Buffer) => (result.again = { ...options, session }));
    socket.on("data", (chunk: Buffer) => (result.reply += chunk.toString("latin1")));
    socket.on("error", () => undefined);
    socket.on("close", () => {
      resolve(result);
    });
  });
}

/** Runs `body` against a listener that is set up like those of the RESP and HTTPS ports. */
async function withListener(
  files: TlsFiles,
  authClients: ClientTls["authClients"],
  body: (port: number) => Promise<void>,
): Promise<void> {
  const loaded = loadClientTls(files);
  assert.ok(loaded.ok);
  const tls = { identity: loaded.tls, authClients, warn: () => undefined };
  const listener = createServer(listenerOptions(tls), (socket) => {
    socket.on("error", () => undefined).once("data", () => socket.end("+PONG"));
  });
  secureListener(listener, tls);
  await once(listener.listen(0, "127.0.0.1"), "listening");
  try {
    await body((listener.address() as AddressInfo).port);
  } finally {
    listener.close();
  }
}

function withFiles(body: (files: TlsFiles) => Promise<void>): Promise<void> {
  return withTemporaryDirectory(async (folder) => {
    await body(await (await Authority.create(folder, "ours")).sign("node"));
  });
}

suite(
  "transport/tls-resumption",
  (test) => {
    test("the peer port rejects a caller without a certificate, also on a resumed session", async () => {
      await withFiles(async (files) => {
        const loaded = loadPeerTls(files);
        assert.ok(loaded.ok);
        await withNodes([{ id: 1, tls: loaded.tls }], async (nodes) => {
          const { port } = (nodes[0] as TestNode).start([]).listener.endpoint;
          const own = contents(files);
          for (const maxVersion of VERSIONS) {
            const accepted = await call({ port, maxVersion, ...own });
            assert.match(accepted.reply, "this port is for other Paxlock nodes");
            const first = await call({ port, maxVersion, ca: own.ca });
            const second = await call(first.again);
            assert.ok(second.resumed, maxVersion);
            assert.match(second.reply, "does not accept the caller's certificate");
            assert.match(first.reply, "(NO_CERTIFICATE); give the caller --peer-tls-cert");
          }
        });
      });
    });

    test("a client port resumes a session only for a client that meets its requirement", async () => {
      await withFiles(async (files) => {
        const own = contents(files);
        for (const authClients of ["yes", "optional"] as const) {
          await withListener(files, authClients, async (port) => {
            for (const maxVersion of VERSIONS) {
              const valid = await call((await call({ port, maxVersion, ...own })).again);
              assert.equal([valid.resumed, valid.reply], [true, "+PONG"]);
              const none = await call((await call({ port, maxVersion, ca: own.ca })).again);
              assert.is(none.reply, authClients === "yes" ? "" : "+PONG");
            }
          });
        }
      });
    });

    test("a session cannot be resumed after its certificate has expired", async () => {
      await withFiles(async (files) => {
        await withListener(files, "yes", async (port) => {
          const { again } = await call({ port, ...contents(files) });
          const { now } = Date;
          Date.now = () => now() + 3 * 86_400_000;
          try {
            const late = await call(again);
            assert.equal([late.resumed, late.reply], [true, ""]);
          } finally {
            Date.now = now;
          }
        });
      });
    });
  },
  { needs: "openssl", timeoutMs: 20_000 },
);
