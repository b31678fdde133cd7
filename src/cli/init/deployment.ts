/**
 * The directories of one cluster, and the changes that keep them consistent. The administrator may edit any file, so a
 * change rewrites only certificates and the lines that list the members.
 */
import { CommandFailed, warn } from "../output/complain.ts";
import { AGENT_CONF } from "./agent-units.ts";
import {
  certificateOf,
  certificatesIn,
  newAuthority,
  newNodeIdentity,
  type Identity,
} from "./certificates.ts";
import {
  addressLine,
  ADMIN_CONF,
  adminConfiguration,
  APP_NAME,
  appDirectory,
  newPassword,
  passwordFiles,
  PROMETHEUS,
  SCRAPE_FILE,
  scrapeConfiguration,
  targetsLine,
} from "./client-files.ts";
import {
  ADMIN,
  CLUSTER_FILE,
  nodeDirectory,
  peersOf,
  readCluster,
  writeCluster,
  type Cluster,
  type Member,
} from "./cluster.ts";
import type { Directory, Files } from "./directory.ts";
import { NODE_CONF, nodeFiles, sharedOptions, sharedPart, type FirstStart } from "./node-files.ts";

const NEXT_KEY = "next-ca.key";

/** The steps that replace the CA. Each one must be installed on all machines before the next. */
export const CA_STEPS = ["add", "switch", "drop"] as const;
export type CaStep = (typeof CA_STEPS)[number];

export class Deployment {
  readonly #directory: Directory;
  #cluster: Cluster;

  constructor(directory: Directory, cluster = readCluster(directory)) {
    this.#directory = directory;
    this.#cluster = cluster;
  }

  static async create(directory: Directory, cluster: Cluster): Promise<void> {
    directory.refuseExisting([ADMIN, PROMETHEUS, ...cluster.members.map(nodeDirectory)]);
    const { certificate, key } = await newAuthority();
    directory.create(ADMIN, {
      [CLUSTER_FILE]: writeCluster(cluster),
      [ADMIN_CONF]: adminConfiguration(cluster),
      ...{ "ca.pem": certificate, "ca.key": key },
      ...passwordFiles("default", newPassword()),
    });
    directory.create(PROMETHEUS, {
      [SCRAPE_FILE]: scrapeConfiguration(cluster),
      "ca.pem": certificate,
      ...passwordFiles(PROMETHEUS, newPassword()),
    });
    const deployment = new Deployment(directory, cluster);
    for (const member of cluster.members) {
      const files = nodeFiles(cluster, member, "bootstrap", sharedOptions(cluster));
      directory.create(nodeDirectory(member), { ...files, ...(await deployment.#secrets(member)) });
    }
  }

  get cluster(): Cluster {
    return this.#cluster;
  }

  /** The directories of the applications and of Prometheus. */
  get clients(): string[] {
    return this.#directory.list(new RegExp(`^(${appDirectory(APP_NAME)}|${PROMETHEUS})$`));
  }

  /**
   * Changes the members, or with another ID the whole cluster. New nodes get the options of the newest member,
   * and the directories of former members move to `retired`.
   */
  async change(next: Cluster, start: FirstStart): Promise<void> {
    const [directory, before] = [this.#directory, this.#cluster];
    const without = (all: Cluster, other: Cluster): Member[] =>
      all.members.filter(
        ({ id }) => all.id !== other.id || !other.members.some((each) => each.id === id),
      );
    const [leaving, joining] = [without(before, next), without(next, before)];
    const model = nodeDirectory(
      before.members.reduce((one, other) => (other.id > one.id ? other : one)),
    );
    const shared = sharedPart(directory.read(`${model}/${NODE_CONF}`));
    const created = new Map<string, Files>();
    for (const member of joining) {
      const files = { ...nodeFiles(next, member, start, shared), ...(await this.#secrets(member)) };
      created.set(nodeDirectory(member), files);
    }
    const retired = leaving.map(nodeDirectory).filter((name) => directory.has(name));
    directory.refuseExisting([...created.keys()].filter((name) => !retired.includes(name)));
    for (const name of retired) directory.move(name, `retired/${before.id}/${name}`);
    for (const [name, files] of created) directory.create(name, files);
    this.#store(next);
    for (const member of next.members) {
      this.#replaceLine(nodeDirectory(member), NODE_CONF, /^peers .*/m, `peers ${peersOf(next)}`);
    }
    this.#replaceLine(ADMIN, ADMIN_CONF, /^address .*/m, addressLine(next));
    this.#replaceLine(PROMETHEUS, SCRAPE_FILE, /- targets: \[.*/, targetsLine(next));
    for (const name of this.clients)
      this.#replaceLine(name, AGENT_CONF, /^address .*/m, addressLine(next));
  }

  /** Issues a new key and certificate to every member. */
  async renew(extraHosts = this.#cluster.extraHosts): Promise<void> {
    const authority = this.#authority();
    this.#store({ ...this.#cluster, extraHosts });
    await this.#issue(authority);
  }

  async replaceAuthority(step: CaStep): Promise<void> {
    const directory = this.#directory;
    const trusted = directory.read(`${ADMIN}/ca.pem`);
    const isAdded = certificatesIn(trusted).length > 1;
    const due = !isAdded ? "add" : directory.has(`${ADMIN}/${NEXT_KEY}`) ? "switch" : "drop";
    if (step !== due) throw new CommandFailed(`the next step is paxlock init --ca ${due}`);
    if (step === "add") {
      const { certificate, key } = await newAuthority();
      directory.update(ADMIN, { [NEXT_KEY]: key });
      this.#trust(trusted + certificate);
    } else if (step === "switch") {
      await this.#issue(this.#authority(NEXT_KEY));
      directory.move(`${ADMIN}/${NEXT_KEY}`, `${ADMIN}/ca.key`);
    } else {
      this.#trust(this.#authority().certificate);
    }
  }

  /** The administrator's copy changes last, so that an interrupted step can be repeated. */
  #trust(authorities: string): void {
    for (const name of [...this.#cluster.members.map(nodeDirectory), ...this.clients, ADMIN]) {
      this.#directory.update(name, { "ca.pem": authorities });
    }
  }

  async #issue(authority: Identity): Promise<void> {
    for (const member of this.#cluster.members) {
      this.#directory.update(nodeDirectory(member), await this.#secrets(member, authority));
    }
  }

  #authority(keyName = "ca.key"): Identity {
    const [keyFile, certificateFile] = [`${ADMIN}/${keyName}`, `${ADMIN}/ca.pem`];
    const key = this.#directory.read(keyFile);
    const certificate = certificateOf(key, this.#directory.read(certificateFile));
    if (certificate !== null) return { certificate, key };
    throw new CommandFailed(
      `${this.#directory.path(keyFile)} is not the key of a certificate in ${this.#directory.path(certificateFile)}`,
    );
  }

  async #secrets(member: Member, authority = this.#authority()): Promise<Files> {
    const hosts = [...new Set([member.host, ...this.#cluster.extraHosts])];
    const { certificate, key } = await newNodeIdentity(
      authority,
      `Paxlock node ${member.id}`,
      hosts,
    );
    const copy = (name: string): Files => ({ [name]: this.#directory.read(`${ADMIN}/${name}`) });
    return { ...copy("password"), ...copy("ca.pem"), "node.key": key, "node.pem": certificate };
  }

  #store(cluster: Cluster): void {
    this.#cluster = cluster;
    this.#directory.update(ADMIN, { [CLUSTER_FILE]: writeCluster(cluster) });
  }

  #replaceLine(name: string, file: string, pattern: RegExp, line: string): void {
    const path = `${name}/${file}`;
    if (!this.#directory.has(path)) return;
    const text = this.#directory.read(path);
    if (pattern.test(text)) this.#directory.update(name, { [file]: text.replace(pattern, line) });
    else warn(`warning: update ${this.#directory.path(path)} yourself, with: ${line}`);
  }
}
