/** Certificate and key files load as PEM or DER, and each rejection names its cause. */
// runner: slow
import { execFileSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { DEFAULT_TLS_POLICY } from "../../src/transport/tls-policy.ts";
import type { TlsFiles } from "../../src/base/tls-settings.ts";
import type { LoadedTls, TlsMaterial } from "../../src/transport/tls.ts";
import { loadClientTls, loadPeerTls } from "../../src/transport/tls.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { Authority } from "./certificates.ts";

const utf16 = (text: string): Buffer => Buffer.from(text, "utf16le");
const body = (pem: string): string => pem.replace(/-----.*-----/g, "");

const SAVED_AS: Readonly<Record<string, (pem: string) => string | Buffer>> = {
  "UTF-8 with a byte-order mark": (pem) => `\uFEFF${pem}`,
  CRLF: (pem) => pem.replaceAll("\n", "\r\n"),
  "CRLF converted twice": (pem) => pem.replaceAll("\n", "\r\r\n"),
  CR: (pem) => pem.replaceAll("\n", "\r"),
  "surrounding text": (pem) => `Bag Attributes\n  friendlyName: Zoë\n${pem}Regards\n`,
  "indentation and trailing spaces": (pem) => pem.replace(/^(.+)$/gm, " \u00A0\t$1  "),
  "no final newline": (pem) => pem.trimEnd(),
  DER: (pem) => Buffer.from(body(pem), "base64"),
};

const MANGLED: Readonly<Record<string, (pem: string) => string | Buffer>> = {
  "UTF-16": (pem) => utf16(`\uFEFF${pem}`),
  "blank lines": (pem) => pem.replaceAll("\n", "\n\n"),
  "one line": (pem) => pem.replaceAll("\n", " "),
  "a JSON string": (pem) => JSON.stringify(pem),
  "base64 of the whole file": (pem) => `${Buffer.from(pem).toString("base64")}\n`,
  "base64 without markers": body,
};

interface Fixture {
  readonly authority: Authority;
  readonly files: TlsFiles;
  /** Writes a new file and returns its path. */
  readonly save: (content: string | Buffer) => string;
  /** Returns the path of a new file with the output of an openssl command. */
  readonly openssl: (command: string, ...args: string[]) => string;
}

function withFixture(run: (fixture: Fixture) => Promise<void> | void): Promise<void> {
  return withTemporaryDirectory(async (folder) => {
    const authority = await Authority.create(folder, "ours");
    let count = 0;
    const save = (content: string | Buffer): string => {
      count += 1;
      writeFileSync(join(folder, `file-${count}`), content);
      return join(folder, `file-${count}`);
    };
    const openssl = (command: string, ...args: string[]): string =>
      save(execFileSync("openssl", [...command.split(" "), ...args], { stdio: "pipe" }));
    await run({ authority, files: await authority.sign("node"), save, openssl });
  });
}

const text = (path: string): string => readFileSync(path, "utf8");
const complaint = (loaded: LoadedTls): string => (loaded.ok ? "accepted" : loaded.message);

function material(loaded: LoadedTls): TlsMaterial {
  if (!loaded.ok) throw new Error(loaded.message);
  return loaded.tls.current(() => undefined);
}

suite(
  "transport/tls-files",
  (test) => {
    test("every way of saving a file gives the same certificate, key and authority", async () => {
      await withFixture(({ files, save }) => {
        const expected = material(loadPeerTls(files));
        assert.equal([expected.cert, expected.ca], [text(files.cert), text(files.ca)]);
        for (const [name, convert] of Object.entries(SAVED_AS)) {
          const saved = (path: string): string => save(convert(text(path)));
          const variant = { cert: saved(files.cert), key: saved(files.key), ca: saved(files.ca) };
          assert.equal(material(loadPeerTls(variant)), expected, name);
        }
      });
    });

    test("a file that is neither PEM nor DER is rejected with the remedy", async () => {
      await withFixture(({ files, save }) => {
        for (const [name, convert] of Object.entries(MANGLED)) {
          for (const part of ["cert", "key", "ca"] as const) {
            const loaded = loadPeerTls({ ...files, [part]: save(convert(text(files[part]))) });
            assert.match(complaint(loaded), "save it as ASCII text", `${name}, ${part}`);
          }
        }
      });
    });

    test("key and chain may share a file in any order, and the leaf is presented first", async () => {
      await withFixture(({ files, save }) => {
        const [cert, key, ca] = [text(files.cert), text(files.key), text(files.ca)];
        for (const content of [key + cert + ca, ca + cert + key, ca.trim() + key.trim() + cert]) {
          const both = save(content);
          assert.is(material(loadPeerTls({ ...files, cert: both, key: both })).cert, cert + ca);
        }
      });
    });

    test("traditional EC and RSA keys load as PEM and as DER", async () => {
      await withFixture(({ files, openssl }) => {
        const rsa = openssl("genrsa -traditional 2048");
        const cert = openssl("req -x509 -subj /CN=rsa -key", rsa);
        for (const form of ["PEM", "DER"]) {
          material(loadPeerTls({ ...files, key: openssl(`ec -outform ${form} -in`, files.key) }));
          const key = openssl(`rsa -traditional -outform ${form} -in`, rsa);
          material(loadPeerTls({ ...files, cert, key }));
        }
      });
    });

    test("an authority that is commented out is not trusted", async () => {
      await withFixture(({ files, save }) => {
        const other = text(files.cert);
        const twoOnOneLine = `# ${(other + other).replaceAll("\n", " ")}\n`;
        for (const off of [
          `# ${other}`,
          twoOnOneLine,
          other.replace(/^(?=.)/gm, "#"),
          `OLD${other}`,
        ]) {
          const ca = save(off + text(files.ca));
          assert.is(material(loadPeerTls({ ...files, ca })).ca, text(files.ca));
        }
      });
    });

    test("an encrypted key needs its passphrase", async () => {
      await withFixture(({ files, openssl }) => {
        const { key: plain } = material(loadClientTls(files));
        for (const command of ["pkcs8 -topk8", "pkcs8 -topk8 -outform DER", "ec -aes256"]) {
          const key = openssl(`${command} -passout pass:secret -in`, files.key);
          const load = (passphrase: string): LoadedTls =>
            loadClientTls({ ...files, key }, DEFAULT_TLS_POLICY, passphrase);
          assert.is(material(load("secret")).key, plain);
          assert.match(complaint(load("")), /is encrypted.*; give --tls-key-file-pass, or decrypt/);
          assert.match(complaint(load("wrong")), "cannot be decrypted with --tls-key-file-pass");
          assert.match(complaint(loadPeerTls({ ...files, key })), /is encrypted.*; decrypt it/);
        }
      });
    });

    test("each rejection names the option and the cause", async () => {
      await withFixture(async ({ authority, files, save, openssl }) => {
        const { cert, key } = files;
        const der = new X509Certificate(text(cert)).raw;
        const weak = openssl("genrsa 512");
        const archive = openssl("pkcs12 -export -passout pass:x -in", cert, "-inkey", key);
        const cases: [Partial<TlsFiles>, RegExp][] = [
          [{ cert: "/none" }, /^--peer-tls-cert \/none does not exist$/],
          [{ key: "/" }, /^--peer-tls-key \/ is a directory, not a file$/],
          [{ ca: save("") }, /^--peer-tls-ca \S+ is empty$/],
          [{ ca: save("hello!") }, /^--peer-tls-ca \S+ contains no certificate in PEM or DER/],
          [{ key: save("hello!") }, /^--peer-tls-key \S+ contains no private key in PEM or DER/],
          [{ cert: key, key: cert }, /-cert \S+ contains no certificate, but a private key; check/],
          [{ key: cert }, /-key \S+ contains no private key, but a certificate; check/],
          [{ key: openssl("pkey -pubout -in", key) }, /-key .* but a public key$/],
          [
            { cert: openssl("req -new -subj /CN=a -key", key) },
            /but a certificate signing request/,
          ],
          [{ cert: archive }, /-cert .* convert a PKCS#12 or/],
          [
            { ca: openssl("crl2pkcs7 -nocrl -outform DER -certfile", cert) },
            /-ca .* or PKCS#7 file/,
          ],
          [{ ca: save(Buffer.concat([der, der])) }, /give several certificates as PEM/],
          [
            { cert: save(text(cert) + text(files.ca).slice(0, 200)) },
            /-cert \S+ is damaged.*: certificate 2/,
          ],
          [{ ca: save(text(cert) + text(cert).replace("MI", "")) }, /damaged.*: certificate 2/],
          [{ key: save(text(key).replace("MI", "")) }, /-key \S+ is damaged/],
          [{ key: (await authority.sign("other")).key }, /-key \S+ does not match --peer-tls-cert/],
          [{ key: weak }, /does not match .* \(the key is RSA, the certificate is for EC\)/],
          [{ key: weak, cert: openssl("req -x509 -subj /CN=a -key", weak) }, /key too small/],
          [await authority.sign("old", { days: -1 }), /-cert \S+ has expired \(.*\); give a/],
          [await authority.sign("s", { usage: "serverAuth" }), /extended key usage clientAuth;/],
          [await authority.sign("c", { usage: "clientAuth" }), /extended key usage serverAuth;/],
          [await authority.sign("both", { usage: "serverAuth,clientAuth" }), /^accepted$/],
        ];
        for (const [wrong, message] of cases) {
          assert.match(complaint(loadPeerTls({ ...files, ...wrong })), message);
        }
      });
    });

    test("a renewed certificate for a key of another algorithm is rejected until its key arrives", async () => {
      await withFixture(({ files, openssl }) => {
        const loaded = loadClientTls(files);
        assert.ok(loaded.ok);
        const before = material(loaded);
        const key = openssl("genpkey -algorithm ed25519");
        copyFileSync(openssl("req -x509 -subj /CN=renewed -key", key), files.cert);
        const lines: string[] = [];
        const current = (): TlsMaterial => loaded.tls.current((line) => void lines.push(line));

        assert.is(current(), before);
        assert.match(lines.join(), /^--tls-key-file \S+ does not match .* stays in use$/);
        copyFileSync(key, files.key);
        assert.is(current().cert, text(files.cert));
      });
    });

    test("a renewed certificate is not used before its start date", async () => {
      await withFixture(async ({ authority, files }) => {
        const renewed = await authority.sign("renewed");
        const startMs = Date.parse(new X509Certificate(text(renewed.cert)).validFrom);
        // The certificate in use must be the older one, and start dates have whole seconds.
        const older = new X509Certificate(text(files.cert));
        const der = Buffer.from(older.raw);
        der.write("00", der.indexOf(Buffer.from([0x30, 0x1e, 0x17, 0x0d])) + 4);
        writeFileSync(files.cert, der);
        const loaded = loadClientTls(files);
        assert.ok(loaded.ok);
        const before = material(loaded);
        copyFileSync(renewed.cert, files.cert);
        copyFileSync(renewed.key, files.key);
        const lines: string[] = [];
        const { now } = Date;
        Date.now = () => startMs - 1;
        try {
          assert.is(
            loaded.tls.current((line) => void lines.push(line)),
            before,
          );
        } finally {
          Date.now = now;
        }
        assert.match(lines.join(), "is not valid before");
        assert.is(material(loaded).cert, text(renewed.cert));
      });
    });
  },
  { needs: "openssl", timeoutMs: 30_000 },
);
