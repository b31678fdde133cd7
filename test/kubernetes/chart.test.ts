/** Lints and renders the chart, and checks the result against the Kubernetes API and the node's options. */
// runner: slow
import { readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import type { StatefulSet } from "kubernetes-types/apps/v1.d.ts";
import type { Job } from "kubernetes-types/batch/v1.d.ts";
import type { ConfigMap, Service } from "kubernetes-types/core/v1.d.ts";
import type { NetworkPolicy } from "kubernetes-types/networking/v1.d.ts";
import type { Role } from "kubernetes-types/rbac/v1.d.ts";
import ts from "typescript";
import * as assert from "uvu/assert";
import { parse } from "yaml";
import { present } from "../../src/base/assert.ts";
import { podAt } from "../../src/cli/kubernetes/members.ts";
import { AGENT_COMMAND } from "../../src/cli/commands/agent.ts";
import { splitOptions } from "../../src/cli/own-options.ts";
import type { Configuration } from "../../src/config/configuration.ts";
import { VERSION } from "../../src/config/version.ts";
import { plaintextWarning } from "../../src/node/plaintext-warning.ts";
import { configurationOf, read } from "../docker/manifest.ts";
import { printed } from "../sdk/printed.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import {
  applicationChart,
  CHART,
  find,
  helm,
  podsIn,
  render,
  settingsOf,
  type Resource,
} from "./chart.ts";

const EVERYTHING = {
  image: { pullSecrets: ["registry"] },
  replicas: 5,
  clusterId: "Second_one",
  options: { "redlock-port": 7000, ties: false, "history-buffer": 67108864 },
  extraEnv: [{ name: "TZ", value: "UTC" }],
  storage: { className: "fast" },
  requireSeparateMachines: true,
  nodeSelector: { pool: "locks" },
  tolerations: [{ operator: "Exists" }],
  priorityClassName: "high",
  podAnnotations: { note: 'a: "b"' },
  podLabels: { team: "core" },
  networkPolicy: { clients: [{ namespaceSelector: {} }] },
  admin: { passwordSecret: "own" },
  apps: { billing: { namespace: "shop", limits: { bytes: 67108864 }, revision: 0 }, Mail_2: {} },
  monitoring: { podMonitor: true, alerts: true, dashboard: true, labels: { release: "p" } },
  backup: { enabled: true },
  restore: { enabled: true, survivor: "data-paxlock-3" },
  haproxy: { enabled: true },
};

/**
 * Type-checks each resource, as an object literal, against the Kubernetes API types. Returns the errors:
 * unknown fields, missing fields and values of the wrong type.
 */
function typeErrors(given: readonly Resource[]): string[] {
  const path = fileURLToPath(new URL("kubernetes.ts", import.meta.url));
  const lines = given.map((resource, index) => {
    const { apiVersion, kind } = resource;
    const module_ = apiVersion.includes("/") ? apiVersion : `core/${apiVersion}`;
    const type = `import("kubernetes-types/${module_.replace(/\.[\w.]+/, "")}.d.ts").${kind}`;
    return `export const resource${index}: ${type} = ${JSON.stringify(resource)};`;
  });
  const options: ts.CompilerOptions = {
    strict: true,
    noEmit: true,
    types: [],
    lib: ["lib.es5.d.ts"],
    skipLibCheck: true,
    target: ts.ScriptTarget.ES2022,
    module: ts.ModuleKind.NodeNext,
    moduleResolution: ts.ModuleResolutionKind.NodeNext,
  };
  const host = ts.createCompilerHost(options);
  const { getSourceFile, fileExists } = host;
  host.fileExists = (file) => file === path || fileExists(file);
  host.getSourceFile = (file, version) =>
    file === path
      ? ts.createSourceFile(file, lines.join("\n"), version)
      : getSourceFile(file, version);
  return ts
    .getPreEmitDiagnostics(ts.createProgram([path], options, host))
    .map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, "\n"));
}

/** Builds the environment of a node as the kubelet does, on a machine without a zone. */
function nodeOf(resources: readonly Resource[], podName: string): Configuration {
  const [container] = podsIn(find(resources, "StatefulSet"))[0]?.containers ?? [];
  const shared = find<ConfigMap>(
    resources,
    "ConfigMap",
    container?.envFrom?.[0]?.configMapRef?.name,
  );
  const variables = { ...shared.data };
  for (const { name, value, valueFrom } of container?.env ?? []) {
    const expand = (whole: string, other: string): string => variables[other] ?? whole;
    const field = valueFrom?.fieldRef?.fieldPath === "metadata.name" ? podName : "";
    variables[name] = value?.replaceAll(/\$\((\w+)\)/g, expand) ?? field;
  }
  return configurationOf(variables);
}

suite(
  "kubernetes/chart",
  (test) => {
    test("the chart passes helm lint, and has the version of the package", () => {
      helm(["lint", "--strict", CHART]);
      const chart = parse(read("helm/Chart.yaml")) as Record<string, string>;
      assert.equal([chart["version"], chart["appVersion"]], [VERSION, VERSION]);
    });

    test("the Kubernetes API knows every field", () => {
      const all = [...render(), ...render(EVERYTHING)];
      const builtIn = all.filter(({ apiVersion }) => !apiVersion.includes("coreos.com"));
      assert.equal(typeErrors(builtIn), []);
      const misspelt = JSON.stringify(builtIn).replace("readinessProbe", "readynessProbe");
      assert.match(typeErrors(JSON.parse(misspelt) as Resource[]).join(), "readynessProbe");
    });

    test("equal values render equal resources, and other values another Job but the same pods", () => {
      const [first, other] = [render(), render({ replicas: 5, admin: { revision: 2 } })];
      assert.equal(render(), first);
      assert.is.not(find<Job>(other, "Job").metadata?.name, find<Job>(first, "Job").metadata?.name);
      assert.equal(
        ...([first, other].map((each) => find<StatefulSet>(each, "StatefulSet").spec?.template) as [
          unknown,
          unknown,
        ]),
      );
    });

    test("every pod meets the restricted Pod Security Standard", () => {
      const pods = podsIn(render(EVERYTHING));
      assert.is(pods.length, 7);
      for (const { name, securityContext: own } of pods.flatMap(({ containers }) => containers)) {
        assert.equal(
          [
            own?.runAsNonRoot,
            own?.seccompProfile,
            own?.allowPrivilegeEscalation,
            own?.capabilities,
          ],
          [true, { type: "RuntimeDefault" }, false, { drop: ["ALL"] }],
          name,
        );
      }
    });

    test("a node has TLS on every port, a password, the given options and the names that its Role may read", () => {
      const resources = render(EVERYTHING, "team");
      const node = nodeOf(resources, "team-paxlock-2");
      assert.ok(node.tlsCluster && node.peerTls && node.password !== "");
      assert.is(plaintextWarning(node), null);
      assert.equal([node.redlockPort, node.zone, node.awaitsRestore], [7000, "", true]);
      assert.equal(node.peers[1], { id: 2, address: node.peerAddress });
      assert.equal(podAt(node.peerAddress), { set: "team-paxlock", ordinal: 2 });
      const headless = find<Service>(resources, "Service", "team-paxlock-nodes").spec;
      assert.equal([headless?.clusterIP, headless?.publishNotReadyAddresses], ["None", true]);
      const names = find<Role>(resources, "Role").rules?.flatMap(
        (rule) => rule.resourceNames ?? [],
      );
      assert.ok(names?.includes("team-paxlock-2-founded-second-one"));
      assert.is(nodeOf(render(), "paxlock-1").bootstrap, false);
    });

    test("every permission names its resources, except for creating a ConfigMap", () => {
      const roles = render(EVERYTHING).filter(({ kind }) => kind.endsWith("Role")) as Role[];
      assert.equal(
        roles
          .flatMap(({ rules = [] }) => rules)
          .filter(({ resourceNames = [] }) => resourceNames.length === 0),
        [{ apiGroups: [""], resources: ["configmaps"], verbs: ["create"] }],
      );
    });

    test("only nodes may reach the peer port, and clients reach every other port", () => {
      const { ingress = [] } = present(
        find<NetworkPolicy>(render({ options: EVERYTHING.options }), "NetworkPolicy").spec,
        "it has a spec",
      );
      assert.equal(
        ingress.map(({ from, ports = [] }) => [from, ports.map(({ port }) => port)]),
        [
          [[{ podSelector: { matchLabels: { app: "paxlock" } } }], [16379]],
          [undefined, [6379, 8443, 26379, 7000]],
        ],
      );
    });

    test("the Job receives the applications, and the chart creates each Secret that it writes", () => {
      const resources = render(EVERYTHING);
      const { users, admin, trust, certificates } = settingsOf(resources);
      assert.equal(users[1], {
        name: "billing",
        secret: { name: "billing-paxlock", namespace: "shop" },
        source: null,
        revision: "0",
        keepsOldPasswords: false,
        limits: { bytes: 67108864 },
      });
      assert.equal(admin.source, { name: "own" });
      const secrets = resources.filter(({ kind }) => kind === "Secret");
      assert.equal(
        secrets.map(({ metadata }) => metadata.name).sort(),
        [admin.secret, trust, certificates?.store, ...users.map(({ secret }) => secret)]
          .map((each) => each?.name)
          .sort(),
      );
      for (const host of printed("kubernetes.md", /paxlock[\w.-]*\.svc/g))
        assert.ok(certificates?.hosts.includes(host.replace(/^paxlock-\d/, "*")), host);
    });

    test("the Job receives an application's relay, and may read its Secret", () => {
      const url = "rediss://[::1]:6380/2";
      const resources = render({
        apps: {
          a: { relay: { url, secret: "redis" } },
          b: { relay: { url, secret: null } },
          c: { relay: null },
        },
      });
      assert.equal(
        settingsOf(resources).users.map(({ relay }) => relay),
        [{ url, source: { name: "redis" } }, { url, source: null }, undefined],
      );
      const { rules = [] } = find<Role>(resources, "Role", "paxlock-sync");
      assert.ok(rules.at(-1)?.resourceNames?.includes("redis"));
    });

    test("a certificate from cert-manager or a Secret replaces the chart's CA", () => {
      const readable = find<Role>(render(), "Role", "paxlock-sync").rules?.at(-1)?.resourceNames;
      for (const tls of [{ issuerRef: { name: "ca" } }, { secret: "own" }]) {
        const resources = render({ tls });
        const { certificates, ownCertificate, trust } = settingsOf(resources);
        const volumes = podsIn(find(resources, "StatefulSet"))[0]?.volumes;
        const name =
          tls.secret ??
          find<{ spec: { secretName: string } }>(resources, "Certificate").spec.secretName;
        assert.equal(
          [certificates, ownCertificate, volumes?.[0]?.secret?.secretName],
          [null, { identity: { name }, authorities: { name } }, trust.name],
        );
        assert.is(resources.filter(({ kind }) => kind === "Secret").length, 1);
        // A Job with the chart's CA checks whether the nodes use this copy.
        assert.equal(readable, [trust.name]);
      }
    });

    test("the chart has no symbolic links, which Flux and npm drop", () => {
      const entries = readdirSync(CHART, { recursive: true, withFileTypes: true });
      assert.equal(
        entries.filter((entry) => entry.isSymbolicLink()),
        [],
      );
    });

    test("the alerts and the dashboard are the chart's files", () => {
      const resources = render({ monitoring: { alerts: true, dashboard: true } });
      assert.equal(
        find<{ spec: unknown }>(resources, "PrometheusRule").spec,
        parse(read("helm/files/alerts.yaml")),
      );
      const { data } = find<ConfigMap>(resources, "ConfigMap", "paxlock-dashboard");
      assert.is(data?.["paxlock.json"], read("helm/files/dashboard.json"));
    });

    test("with the PodMonitor, the alert for a dead cluster expects the release's own job", () => {
      assert.match(
        JSON.stringify(find(render(EVERYTHING), "PrometheusRule")),
        String.raw`"expr":"absent(paxlock_info{job=\"paxlock/default/paxlock\",namespace=\"default\"})"`,
      );
    });

    test("a null removes an entry, and a limit in bytes may have a unit", () => {
      const limits = { bytes: "64Mi", rate: null };
      assert.equal(
        render({
          apps: { gone: null, billing: { limits, passwordSecret: null } },
          options: { groups: null },
          podLabels: { team: null },
        }),
        render({ apps: { billing: { limits: { bytes: "64Mi" } } } }),
      );
      const { users } = settingsOf(render({ enabled: true, apps: { billing: { limits } } }));
      assert.equal(users[0]?.limits, { bytes: 67108864 });
    });

    test("every release name gives a valid name of a Service", () => {
      const nameOf = (release: string): unknown =>
        find<Service>(render({}, release), "Service").metadata?.name;
      assert.equal(["my.team", "1team", "my-paxlock"].map(nameOf), [
        "my-team-paxlock",
        "paxlock-1team",
        "my-paxlock",
      ]);
    });

    test("invalid values are rejected by name", () => {
      for (const [values, message] of [
        [{ replicas: 2 }, /replicas/],
        [{ replica: 3 }, /replica/],
        [{ enabled: false }, /condition of a dependency/],
        [{ apps: { a: { limits: { bytes: "64MB" } } } }, /bytes/],
        [{ options: { bootstrap: true } }, /options.bootstrap is reserved/],
        [{ apps: { default: {} } }, /default/],
        [{ apps: { a: { limits: { lock: 1 } } } }, /lock/],
        [{ apps: { a_b: {}, "A-b": {} } }, /A-b and a_b would share the Secret/],
        [{ apps: { Prometheus: {} }, monitoring: { podMonitor: true } }, /would share the Secret/],
        [{ apps: { a: { relay: { url: "redis://u:p@r" } } } }, /apps.a.relay.url must be/],
        [{ apps: { a: { relay: { url: "redis://r,redis://s" } } } }, /one Redis master/],
        [{ apps: { a: { relay: {} } } }, /apps.a.relay.url must be/],
        [{ apps: { a: { relay: { url: "redis://r", secret: "s" } } } }, /needs a rediss:/],
        [{ podLabels: { app: "other" } }, /podLabels/],
        [{ tls: { secret: "a", issuerRef: { name: "b" } } }, /only one of/],
        [{ tls: { secret: "a", extraHosts: ["b"] } }, /tls.extraHosts has no effect/],
        [{ tls: { secret: "a", authorities: ["b", "c"] } }, /use tls.caSecret/],
      ] as const) {
        assert.throws(() => render(values), message);
      }
    });

    test("an application's chart gets a native sidecar with its probes, and no cluster", () =>
      withTemporaryDirectory((directory) => {
        const chart = applicationChart(directory);
        const resources = render({}, "shop", chart);
        assert.equal([resources.length, typeErrors(resources)], [1, []]);
        const sidecar = present(podsIn(resources)[0]?.initContainers?.[0], "there is a sidecar");
        const { own } = splitOptions(sidecar.args?.slice(1) ?? [], AGENT_COMMAND);
        assert.is(sidecar.restartPolicy, "Always");
        assert.equal(
          [sidecar.startupProbe, sidecar.livenessProbe].map(
            (probe) => `:${probe?.httpGet?.port}${probe?.httpGet?.path}`,
          ),
          ["/readyz", "/livez"].map((path) => own.get("metrics-address") + path),
        );
        assert.equal(render({ paxlock: { enabled: true } }, "shop", chart), resources);
        const template = readFileSync(
          new URL("app/templates/counter.yaml", import.meta.url),
          "utf8",
        );
        for (const lines of printed("kubernetes.md", /^ +initContainers:[^`]+/gm))
          assert.ok(template.includes(lines));
      }));
  },
  { timeoutMs: 120_000, needs: "helm" },
);
