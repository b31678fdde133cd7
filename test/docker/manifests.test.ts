/**
 * Checks the files for Kubernetes, Docker Compose and Grafana. Their fields must be valid, and their settings
 * must be consistent with each other, with the node's options and with its shutdown sequence.
 */
// runner: slow
import { existsSync, readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import type { PodDisruptionBudget } from "kubernetes-types/policy/v1.d.ts";
import type { StatefulSet } from "kubernetes-types/apps/v1.d.ts";
import type { ConfigMap, PodSpec, Probe, Service } from "kubernetes-types/core/v1.d.ts";
import type { NetworkPolicy } from "kubernetes-types/networking/v1.d.ts";
import ts from "typescript";
import * as assert from "uvu/assert";
import { parse } from "yaml";
import { present } from "../../src/base/assert.ts";
import { AGENT_COMMAND } from "../../src/cli/own-commands.ts";
import { splitOptions } from "../../src/cli/own-options.ts";
import type { Configuration } from "../../src/config/configuration.ts";
import { loadConfiguration } from "../../src/config/load.ts";
import { DEFAULT_CLUSTER_ID } from "../../src/config/options.ts";
import { DEFAULT_TIMINGS } from "../../src/group/timings.ts";
import { plaintextWarning } from "../../src/node/plaintext-warning.ts";
import { suite } from "../support/suite.ts";
import type { Labels, Resource } from "./manifest.ts";
import {
  backupPod,
  folder,
  imageVariables,
  only,
  podVariables,
  read,
  resources,
} from "./manifest.ts";

const MANIFESTS = readdirSync(folder).filter((name) => name.startsWith("kubernetes"));

/**
 * Type-checks each resource, as an object literal, against the Kubernetes API types. Returns the errors:
 * unknown fields, missing fields and values of the wrong type.
 */
function typeErrors(given: readonly Resource[]): string[] {
  const path = fileURLToPath(new URL("kubernetes.ts", import.meta.url));
  const lines = given.map((resource, index) => {
    const { apiVersion, kind } = resource;
    const module_ = apiVersion.includes("/") ? apiVersion : `core/${apiVersion}`;
    const type = `import("kubernetes-types/${module_.replace(".k8s.io", "")}.d.ts").${kind}`;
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

/** Finds the pod specifications at any depth of a resource. */
function podsIn(value: unknown): PodSpec[] {
  if (typeof value !== "object" || value === null) return [];
  return "containers" in value ? [value as PodSpec] : Object.values(value).flatMap(podsIn);
}

function matches(selector: Labels | undefined, labels: Labels | undefined): boolean {
  const wanted = Object.entries(selector ?? {});
  return wanted.length > 0 && wanted.every(([name, value]) => labels?.[name] === value);
}

/** Returns the configuration that a node loads from these environment variables. */
function configurationOf(env: Labels): Configuration {
  const loaded = loadConfiguration({
    argv: [],
    env: { ...imageVariables(), ...env },
    workingDirectory: "/var/lib/paxlock",
    readFile: () => Buffer.from("secret\n"),
  });
  if (!loaded.ok) throw new Error(loaded.message);
  return loaded.configuration;
}

suite(
  "docker/manifests",
  (test) => {
    test("the Kubernetes API knows every field of the manifest", () => {
      assert.equal(typeErrors(MANIFESTS.flatMap((name) => resources(read(name)))), []);
      const misspelt = read("kubernetes.yaml")
        .replace("readinessProbe:", "readynessProbe:")
        .replace("replicas: 3", 'replicas: "3"');
      const errors = typeErrors(resources(misspelt)).join("\n");
      assert.match(errors, "readynessProbe");
      assert.match(errors, "'string' is not assignable to type 'number'");
    });

    test("the selectors of the services, disruption budget and anti-affinity match the pods", () => {
      const { spec } = only<StatefulSet>("StatefulSet");
      const { selector, serviceName, replicas = 1, template } = present(spec, "there is a spec");
      const labels = template.metadata?.labels;
      const container = present(template.spec?.containers[0], "there is a container");
      const ports = container.ports?.map(({ containerPort }) => containerPort);
      assert.ok(matches(selector.matchLabels, labels));
      for (const service of resources().filter(({ kind }) => kind === "Service") as Service[]) {
        assert.ok(matches(service.spec?.selector, labels), service.metadata?.name);
        for (const { port } of service.spec?.ports ?? []) assert.ok(ports?.includes(port));
      }
      const own = only<Service>("Service", serviceName).spec;
      assert.is(own?.clusterIP, "None", "nodes have names of their own");
      assert.is(
        own?.publishNotReadyAddresses,
        true,
        "nodes find one another before they are ready",
      );

      const budget = only<PodDisruptionBudget>("PodDisruptionBudget").spec;
      assert.ok(matches(budget?.selector?.matchLabels, labels));
      assert.ok(Number(budget?.maxUnavailable) < replicas / 2, "a majority stays");
      const [apart] =
        template.spec?.affinity?.podAntiAffinity?.requiredDuringSchedulingIgnoredDuringExecution ??
        [];
      assert.is(apart?.topologyKey, "kubernetes.io/hostname");
      assert.ok(matches(apart?.labelSelector?.matchLabels, labels));
    });

    test("each pod of Kubernetes is one of the peers, and keeps its data", () => {
      const { metadata, spec } = only<StatefulSet>("StatefulSet");
      const { template, volumeClaimTemplates = [], serviceName, ordinals } = present(spec, "spec");
      const container = present(template.spec?.containers[0], "there is a container");
      for (let index = 0; index < (spec?.replicas ?? 1); index += 1) {
        const id = index + (ordinals?.start ?? 0);
        const {
          peers,
          peerAddress,
          autoJoin,
          directory,
          httpsPort,
          tlsPort,
          sentinelPort,
          password,
        } = configurationOf(podVariables(`${metadata?.name}-${id}`));
        assert.is(peerAddress, peers[index]?.address);
        assert.is(autoJoin, `${only<Service>("Service", "paxlock").metadata?.name}:${tlsPort}`);
        assert.equal(peers[index], {
          id,
          address: `${metadata?.name}-${id}.${serviceName}:16379`,
        });
        assert.ok(password !== "", "others than this machine reach the ports");
        const ports = new Map(container.ports?.map((each) => [each.name, each.containerPort]));
        assert.equal(
          [ports.get("redis"), ports.get("https"), ports.get("sentinel")],
          [tlsPort, httpsPort, sentinelPort],
        );
        const mount = container.volumeMounts?.find(({ mountPath }) => mountPath === directory);
        const claim = volumeClaimTemplates.find((each) => each.metadata?.name === mount?.name);
        assert.equal(claim?.spec?.accessModes, ["ReadWriteOnce"]);
      }
    });

    test("a pod may bootstrap only while an optional ConfigMap allows it", () => {
      const pod = only<StatefulSet>("StatefulSet").spec?.template.spec;
      const { env = [], envFrom = [] } = present(pod?.containers[0], "there is a container");
      const [defaults, override] = envFrom.map(({ configMapRef }) => configMapRef);
      const { data = {} } = only<ConfigMap>("ConfigMap", defaults?.name);
      assert.is(configurationOf(data).bootstrap, false);
      assert.is(data["PAXLOCK_CLUSTER_ID"], DEFAULT_CLUSTER_ID, "as in volumes of release 0.4.0");
      assert.not.ok(
        env.some(({ name }) => name === "PAXLOCK_BOOTSTRAP"),
        "env overrides envFrom",
      );
      assert.is(override?.optional, true);
      const create = `create configmap ${override?.name} --from-literal=PAXLOCK_BOOTSTRAP=yes`;
      assert.match(read("kubernetes.yaml"), create);
    });

    test("every pod has the settings that restricted Pod Security requires", () => {
      const pods = podsIn(MANIFESTS.map((name) => resources(read(name))));
      assert.is(pods.length, MANIFESTS.length);
      for (const { securityContext: pod, containers, initContainers = [] } of pods) {
        assert.equal([pod?.runAsNonRoot, pod?.seccompProfile?.type], [true, "RuntimeDefault"]);
        for (const { name, securityContext: own } of [...initContainers, ...containers]) {
          assert.equal(
            [own?.allowPrivilegeEscalation, own?.capabilities],
            [false, { drop: ["ALL"] }],
            name,
          );
        }
      }
    });

    test("the agent is a native sidecar on loopback, which lists every node and is probed on its own port", () => {
      const [pod] = podsIn(resources(read("kubernetes-agent.yaml")));
      const sidecar = present(pod?.initContainers?.[0], "there is a sidecar");
      const [command, ...args] = sidecar.args ?? [];
      const { own, serve } = splitOptions(args, AGENT_COMMAND);
      const probe = sidecar.startupProbe?.httpGet;
      const { bind, port, tlsFiles, passwordSource } = configurationOf(
        podVariables("billing", {}, sidecar),
      );
      const nodes = configurationOf(podVariables("paxlock-1"));
      const mount = sidecar.volumeMounts?.find(({ name }) => name === pod?.volumes?.[0]?.name);

      assert.equal([command, sidecar.restartPolicy, bind], ["agent", "Always", ["127.0.0.1"]]);
      assert.equal(
        own.get("address")?.split(","),
        nodes.peers.map(
          ({ address }) => `rediss://${address.split(":")[0]}.default.svc:${nodes.tlsPort}`,
        ),
      );
      assert.equal(
        [probe?.path, `:${probe?.port}`, serve],
        ["/readyz", own.get("metrics-address"), []],
      );
      assert.is(pod?.containers[0]?.env?.[0]?.value, `redis://localhost:${port}`);
      for (const path of [tlsFiles.ca, passwordSource])
        assert.ok(path.startsWith(`${mount?.mountPath}/`), path);
    });

    test("every port of a pod uses TLS", () => {
      const configuration = configurationOf(podVariables("paxlock-1"));
      assert.ok(configuration.tlsCluster && configuration.peerTls);
      assert.is(plaintextWarning(configuration), null);
    });

    test("the backup job is not taken for a node", () => {
      const labels = backupPod().metadata?.labels;
      assert.not.ok(matches(only<Service>("Service", "paxlock").spec?.selector, labels));
    });

    test("only the nodes' own pods may connect to the peer port", () => {
      const { template } = present(only<StatefulSet>("StatefulSet").spec, "there is a spec");
      const labels = template.metadata?.labels;
      const policy = present(only<NetworkPolicy>("NetworkPolicy").spec, "there is a policy");
      assert.ok(matches(policy.podSelector.matchLabels, labels));
      assert.equal(policy.policyTypes, ["Ingress"]);
      for (const { name, containerPort } of template.spec?.containers[0]?.ports ?? []) {
        const sources = (policy.ingress ?? [])
          .filter(({ ports }) => ports?.some(({ port }) => port === containerPort) ?? true)
          .map(({ from }) => from ?? "anywhere");
        const expected = name === "peers" ? [{ podSelector: { matchLabels: labels } }] : "anywhere";
        assert.equal(sources, [expected], name);
      }
    });

    test("each probe uses the right endpoint, and the grace period allows a leadership transfer", () => {
      const pod = present(only<StatefulSet>("StatefulSet").spec?.template.spec, "there are pods");
      const container = present(pod.containers[0], "there is a container");
      const { startupProbe, livenessProbe, readinessProbe, lifecycle } = container;
      const path = (probe: Probe | undefined): string | undefined => probe?.httpGet?.path;
      assert.equal([startupProbe, livenessProbe, readinessProbe].map(path), [
        ...["/livez", "/livez", "/readyz?voting=true"],
      ]);
      for (const probe of [startupProbe, livenessProbe, readinessProbe]) {
        assert.equal([probe?.httpGet?.port, probe?.httpGet?.scheme], ["https", "HTTPS"]);
      }
      // The grace period must first cover redirecting clients, and then leader handover and pending requests.
      const leadAwaySeconds = Number(
        /; sleep (\d+)$/.exec(lifecycle?.preStop?.exec?.command?.at(-1) ?? "")?.[1],
      );
      const { periodSeconds = 10 } = readinessProbe ?? {};
      assert.ok(leadAwaySeconds > periodSeconds);
      const { stopHandoverMs, requestTimeoutMs } = DEFAULT_TIMINGS;
      const neededSeconds = leadAwaySeconds + (stopHandoverMs + 2 * requestTimeoutMs) / 1000;
      assert.ok((pod.terminationGracePeriodSeconds ?? 30) >= neededSeconds);
    });

    test("the files that Compose mounts exist, and the nodes' variables are valid", () => {
      const { services } = parse(read("compose.yaml"), { merge: true }) as {
        readonly services: Readonly<
          Record<string, { readonly volumes?: readonly string[]; readonly environment?: Labels }>
        >;
      };
      assert.equal(Object.keys(services), [
        ...["node1", "node2", "node3", "agent", "prometheus", "grafana", "postgres"],
      ]);
      for (const [service, { volumes = [], environment = {} }] of Object.entries(services)) {
        for (const volume of volumes.filter((each) => each.startsWith("."))) {
          const [path = ""] = volume.split(":");
          assert.ok(existsSync(new URL(path, folder)), `${service} mounts ${path}`);
        }
        if (!service.startsWith("node")) continue;
        const env = Object.entries(environment).map(([key, value]) => [
          key,
          String(value).replace(/^\$\{\w+:-(.*)\}$/, "$1"),
        ]);
        const { nodeId, peers, httpAllowedHosts } = configurationOf(
          Object.fromEntries(env) as Labels,
        );
        // The list turns the Host check on for all requests, and Prometheus uses these names.
        assert.equal(httpAllowedHosts, ["node1", "node2", "node3"]);
        assert.is(peers[nodeId - 1]?.address, `${service}:16379`);
      }
    });
  },
  { timeoutMs: 60_000 },
);
