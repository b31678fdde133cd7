/** Certificates for tests, made by openssl: an authority, and nodes that it has signed. */
import { execFile } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import type { TlsFiles } from "../../src/base/tls-settings.ts";

const run = promisify(execFile);

/** An authority in a folder of its own. */
export class Authority {
  readonly #folder: string;
  readonly #name: string;

  private constructor(folder: string, name: string) {
    this.#folder = folder;
    this.#name = name;
  }

  static async create(folder: string, name: string): Promise<Authority> {
    const authority = new Authority(folder, name);
    await authority.#openssl(
      ...["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"],
      ...["-keyout", `${name}-ca.key`, "-out", `${name}-ca.pem`, "-subj", `/CN=${name}`],
      ...["-days", "2"],
    );
    return authority;
  }

  /** Signs a certificate for a host. Negative `days` give an expired one; `usage` is the extended key usage. */
  async sign(
    node: string,
    options: { readonly names?: string; readonly days?: number; readonly usage?: string } = {},
  ): Promise<TlsFiles> {
    const { names = "IP:127.0.0.1", days = 2, usage } = options;
    const extensions = `subjectAltName=${names}\n${usage === undefined ? "" : `extendedKeyUsage=${usage}\n`}`;
    const stem = `${this.#name}-${node}`;
    await this.#openssl(
      ...["req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"],
      ...["-keyout", `${stem}.key`, "-out", `${stem}.csr`, "-subj", `/CN=${node}`],
    );
    await writeFile(join(this.#folder, `${stem}.ext`), extensions);
    await this.#openssl(
      ...["x509", "-req", "-in", `${stem}.csr`, "-out", `${stem}.pem`, "-CAcreateserial"],
      ...["-CA", `${this.#name}-ca.pem`, "-CAkey", `${this.#name}-ca.key`],
      ...["-extfile", `${stem}.ext`, "-days", String(days)],
    );
    return {
      cert: join(this.#folder, `${stem}.pem`),
      key: join(this.#folder, `${stem}.key`),
      ca: join(this.#folder, `${this.#name}-ca.pem`),
    };
  }

  /** Replaces the certificate that {@link sign} made for `node` with one that began 90 days ago and has a day left. */
  async age(node: string): Promise<void> {
    const stem = `${this.#name}-${node}`;
    const inDays = (days: number): string =>
      new Date(Date.now() + days * 86_400_000).toISOString().replace(/[-:T]|\.\d+/g, "");
    await writeFile(join(this.#folder, `${stem}.index`), "");
    await writeFile(
      join(this.#folder, `${stem}.conf`),
      `[ca]\ndefault_ca=own\n[own]\ndatabase=${stem}.index\nserial=${stem}.serial\npolicy=any\n[any]\ncommonName=supplied\n`,
    );
    await this.#openssl(
      ...["ca", "-batch", "-notext", "-rand_serial", "-md", "sha256", "-config", `${stem}.conf`],
      ...["-in", `${stem}.csr`, "-out", `${stem}.pem`, "-outdir", ".", "-extfile", `${stem}.ext`],
      ...["-cert", `${this.#name}-ca.pem`, "-keyfile", `${this.#name}-ca.key`],
      ...["-startdate", inDays(-90), "-enddate", inDays(1)],
    );
  }

  async #openssl(...args: string[]): Promise<void> {
    await run("openssl", args, { cwd: this.#folder });
  }
}
