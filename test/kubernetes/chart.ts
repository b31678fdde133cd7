/** Renders the chart. */
import { execFileSync } from "node:child_process";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { PodSpec } from "kubernetes-types/core/v1.d.ts";
import * as assert from "uvu/assert";
import { parseAllDocuments } from "yaml";
import type { SyncSettings } from "../../src/cli/kubernetes/settings.ts";

export const CHART = fileURLToPath(new URL("../../docker/helm", import.meta.url));

export interface Resource {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: { readonly name: string; readonly namespace?: string };
}

export function helm(args: readonly string[], input = ""): string {
  return execFileSync("helm", args, { input, encoding: "utf8", stdio: "pipe" });
}

/** Throws Helm's message if it rejects the values. */
export function render(values: object = {}, release = "paxlock", chart = CHART): Resource[] {
  const text = helm(["template", release, chart, "--values", "-"], JSON.stringify(values));
  return parseAllDocuments(text).flatMap((document) => (document.toJS() as Resource | null) ?? []);
}

/** Returns the resource of this kind whose name starts with `name`, and is the shortest. */
export function find<T>(resources: readonly Resource[], kind: string, name = ""): T {
  const [found] = resources
    .filter((each) => each.kind === kind && each.metadata.name.startsWith(name))
    .sort((a, b) => a.metadata.name.length - b.metadata.name.length);
  assert.ok(found, `${kind} ${name}`);
  return found as T;
}

/** Finds the pod specifications at any depth of a resource. */
export function podsIn(value: unknown): PodSpec[] {
  if (typeof value !== "object" || value === null) return [];
  return "containers" in value ? [value as PodSpec] : Object.values(value).flatMap(podsIn);
}

/** Returns the argument of the chart's Job. */
export function settingsOf(resources: readonly Resource[]): SyncSettings {
  const [container] = podsIn(find(resources, "Job", "paxlock-sync"))[0]?.containers ?? [];
  return JSON.parse(container?.args?.[2] ?? "") as SyncSettings;
}

/** Builds the chart of the test application from the files in `app`, and returns its path. */
export function applicationChart(directory: string): string {
  const path = join(directory, "app");
  cpSync(fileURLToPath(new URL("app", import.meta.url)), path, { recursive: true });
  const dependencies = [{ name: "paxlock", version: "*", condition: "paxlock.enabled" }];
  const chart = { apiVersion: "v2", name: "counter", version: "1.0.0", dependencies };
  writeFileSync(join(path, "Chart.yaml"), JSON.stringify(chart));
  helm(["package", CHART, "--destination", join(path, "charts")]);
  return path;
}
