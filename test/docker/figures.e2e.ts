/**
 * Every query of the Grafana dashboard and the alert rules must match a live node's metric names, labels and
 * label values.
 */
// runner: release
import { readFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { parser } from "@prometheus-io/lezer-promql";
import * as assert from "uvu/assert";
import { parse } from "yaml";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlock, type Paxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";
import { Authority } from "../transport/certificates.ts";

interface Query {
  readonly where: string;
  readonly text: string;
  /** Labels that a legend shows. */
  readonly shown: readonly string[];
}

interface Series {
  readonly name: string;
  readonly labels: ReadonlyMap<string, string>;
  readonly value: number;
}

interface Selector {
  readonly name: string;
  readonly matchers: readonly { readonly label: string; readonly values: readonly string[] }[];
}

const folder = new URL("../../docker/", import.meta.url);

/** Labels that Prometheus adds when it scrapes. */
const OWN_LABELS = ["instance", "job", "namespace"];

async function dashboardQueries(): Promise<Query[]> {
  const { panels } = JSON.parse(
    await readFile(new URL("grafana/dashboard.json", folder), "utf8"),
  ) as {
    readonly panels: readonly {
      readonly title: string;
      readonly targets?: readonly { readonly expr: string; readonly legendFormat: string }[];
    }[];
  };
  return panels.flatMap(({ title, targets = [] }) =>
    targets.map(({ expr, legendFormat }) => ({
      where: title,
      text: expr.replaceAll("$__rate_interval", "1m").replace(/job="\$job",?/g, ""),
      shown: [...legendFormat.matchAll(/\{\{(\w+)\}\}/g)].map(([, label = ""]) => label),
    })),
  );
}

async function alertQueries(): Promise<Query[]> {
  const { groups } = parse(await readFile(new URL("alerts.yaml", folder), "utf8")) as {
    readonly groups: readonly {
      readonly rules: readonly {
        readonly alert: string;
        readonly expr: string;
        readonly annotations: Readonly<Record<string, string>>;
      }[];
    }[];
  };
  return groups
    .flatMap(({ rules }) => rules)
    .map(({ alert, expr, annotations }) => {
      const labels = Object.values(annotations)
        .join(" ")
        .matchAll(/\$labels\.(\w+)/g);
      return { where: alert, text: expr, shown: [...labels].map(([, label = ""]) => label) };
    });
}

/** Returns a query's selectors and its grouping labels. */
function selected(text: string): {
  readonly selectors: readonly Selector[];
  readonly grouped: readonly string[];
} {
  const selectors: { name: string; matchers: { label: string; values: string[] }[] }[] = [];
  const grouped: string[] = [];
  const isIn = { matcher: false };
  parser.parse(text).iterate({
    enter({ name, from, to, type }) {
      assert.not(type.isError, `${text} is no query, from "${text.slice(from)}"`);
      const part = text.slice(from, to);
      const selector = selectors.at(-1);
      if (name === "VectorSelector") selectors.push({ name: "", matchers: [] });
      else if (name === "Identifier" && selector !== undefined) selector.name = part;
      else if (name === "LabelMatchers") isIn.matcher = true;
      else if (name === "LabelName" && !isIn.matcher) grouped.push(part);
      else if (name === "LabelName") selector?.matchers.push({ label: part, values: [] });
      else if (name === "StringLiteral" && isIn.matcher) {
        selector?.matchers.at(-1)?.values.push(...part.slice(1, -1).split("|"));
      }
    },
    leave({ name }) {
      if (name === "LabelMatchers") isIn.matcher = false;
    },
  });
  return { selectors, grouped };
}

function seriesOf(text: string): Series[] {
  return text.split("\n").flatMap((line) => {
    const [, name, labels = "", sample] = /^([a-z]\w*)(?:\{(.*)\})? (.*)/.exec(line) ?? [];
    if (name === undefined) return [];
    const pairs = [...labels.matchAll(/(\w+)="([^"]*)"/g)];
    return [
      {
        name,
        labels: new Map(pairs.map(([, label = "", value = ""]) => [label, value])),
        value: Number(sample),
      },
    ];
  });
}

/** Creates a tenant and triggers every kind of lock event. */
async function useLocks(paxlock: Paxlock): Promise<void> {
  const [client, other, bound] = [
    await paxlock.client(),
    await paxlock.client(),
    await paxlock.client(),
  ];
  await client.call("TENANT", "SET", "orders", "LOCKS", 10);
  await client.call("ACL", "SETUSER", "app", "on", ">x", "~*", "+@all", "tenant=orders");
  const app = await paxlock.client();
  await app.call("AUTH", "app", "x");
  await app.call("GET", "job");
  // The metrics of waits are absent for a pattern with fewer than three releases.
  for (const owner of ["first", "second"]) {
    await client.call("LOCK.ACQUIRE", "job", owner, 60_000);
    await client.call("LOCK.RELEASE", "job", owner);
  }
  await client.call("LOCK.ACQUIRE", "job", "one", 60_000);
  await client.call("LOCK.RENEW", "job", "one", 60_000);
  const waiting = other.call("LOCK.ACQUIRE", "job", "two", 60_000, "WAIT", 30_000);
  while ((await client.call("LOCK.QUEUE", "job"))?.toString() === "") await sleep(20);
  await client.call("LOCK.RELEASE", "job", "one");
  await waiting;
  await client.call("LOCK.REVOKE", "job");
  await client.call("LOCK.BREAK", "job");
  await client.call("SET", "short", "one", "NX", "PX", 20);
  await bound.call("LOCK.ACQUIRE", "bound", "one", 0, "BIND");
  bound.close();
  for (const key of ["short", "bound"]) {
    while ((await client.call("EXISTS", key)) === 1) await sleep(20);
  }
}

/** Returns the series of a cluster node that has renewed its certificate and rejects one of its peers. */
function clusterSeries(): Promise<Series[]> {
  return withTemporaryDirectory(async (scratch) => {
    const authority = await Authority.create(scratch, "ca");
    const { cert, key, ca } = await authority.sign("node", { days: 1 });
    const args = ["--peer-tls-cert", cert, "--peer-tls-key", key, "--peer-tls-ca", ca];
    return withPaxlockCluster({ args, doors: ["http"] }, async (cluster) => {
      const scrape = async (id = 1): Promise<Series[]> =>
        seriesOf(
          await (await fetch(`http://127.0.0.1:${cluster.doorPort(id, "http")}/metrics`)).text(),
        );
      const samples = async (metric: string, id = 1): Promise<string[]> =>
        (await scrape(id))
          .filter(({ name }) => name === `paxlock_${metric}`)
          .map(({ labels, value }) => [...[...labels.values()].sort(), value].join(" "));
      assert.equal(await samples("peer_connected"), ["2 1", "3 1"]);
      assert.equal(await samples("members_checksum", 2), await samples("members_checksum", 3));

      await authority.sign("node", { days: 10 });
      assert.equal(await samples("certificate_lifetime_seconds"), [
        "peer 864000",
        "peer-ca 172800",
      ]);

      await cluster.node(3).restart(undefined, ["--leader-lease", "500ms"]);
      const isRejected = async (): Promise<true | null> =>
        (await samples("peer_rejected")).some((one) => one.endsWith(" 1")) || null;
      await until("a peer is rejected", isRejected);
      assert.equal(await samples("peer_rejected"), ["2 0", "3 lease 1"]);
      assert.equal(await samples("peer_connected"), ["2 1", "3 0"]);
      return scrape();
    });
  });
}

suite(
  "docker/figures",
  (test) => {
    test("every dashboard and alert query uses metrics and labels that a live node exports", async () => {
      const port = await freePort();
      const args = [
        "--http-port",
        String(port),
        "--session-grace",
        "0",
        "--history",
        "history.jsonl",
      ];
      await withPaxlock({ args }, async (paxlock) => {
        const figures = async (): Promise<string> =>
          (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
        // The node starts to count lock events at the first request for its metrics.
        await figures();
        await useLocks(paxlock);
        const series = [...seriesOf(await figures()), ...(await clusterSeries())];

        const queries = [...(await dashboardQueries()), ...(await alertQueries())];
        assert.ok(queries.length > 30, `only ${queries.length} queries were found`);
        for (const { where, text, shown } of queries) {
          const { selectors, grouped } = selected(text);
          assert.ok(selectors.length > 0, `${where}: ${text} selects nothing`);
          const labels = new Set(OWN_LABELS);
          for (const { name, matchers } of selectors) {
            if (name === "up") continue;
            const own = series.filter((each) => each.name === name);
            assert.ok(own.length > 0, `${where}: there is no figure ${name}`);
            for (const each of own) for (const label of each.labels.keys()) labels.add(label);
            for (const { label, values } of matchers) {
              const present = own.map((each) => each.labels.get(label));
              for (const value of values) {
                assert.ok(present.includes(value), `${where}: no ${name} has ${label} ${value}`);
              }
            }
          }
          for (const label of [...grouped, ...shown]) {
            assert.ok(labels.has(label), `${where}: nothing in ${text} has the label ${label}`);
          }
        }
      });
    });
  },
  { timeoutMs: 60_000, needs: "openssl" },
);
