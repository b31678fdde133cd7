/** Reads the deployment files in `docker/`. */
import { readFileSync } from "node:fs";
import type { StatefulSet } from "kubernetes-types/apps/v1.d.ts";
import type { CronJob } from "kubernetes-types/batch/v1.d.ts";
import type { ConfigMap, Container, PodTemplateSpec } from "kubernetes-types/core/v1.d.ts";
import * as assert from "uvu/assert";
import { parseAllDocuments } from "yaml";
import { present } from "../../src/base/assert.ts";

export interface Resource {
  readonly apiVersion: string;
  readonly kind: string;
}

export type Labels = Readonly<Record<string, string>>;

export const folder = new URL("../../docker/", import.meta.url);

export function read(name: string): string {
  return readFileSync(new URL(name, folder), "utf8");
}

export function resources(text = read("kubernetes.yaml")): Resource[] {
  return parseAllDocuments(text).map((document) => document.toJS() as Resource);
}

export function only<T>(kind: string, name?: string): T {
  const found = resources().filter(
    (each) =>
      each.kind === kind &&
      (name === undefined ||
        (each as { readonly metadata?: { readonly name?: string } }).metadata?.name === name),
  );
  assert.is(found.length, 1, `${kind} ${name ?? ""}`);
  return found[0] as T;
}

export function imageVariables(): Labels {
  const line = present(/^ENV (.+)$/m.exec(read("Dockerfile"))?.[1], "the image has variables");
  return Object.fromEntries(line.split(" ").map((pair) => pair.split("=") as [string, string]));
}

export function nodeContainer(): Container {
  const pod = only<StatefulSet>("StatefulSet").spec?.template.spec;
  return present(pod?.containers[0], "there is a container");
}

export function backupPod(): PodTemplateSpec {
  const job = resources(read("kubernetes-backup.yaml")).find(({ kind }) => kind === "CronJob");
  return present((job as CronJob).spec?.jobTemplate.spec?.template, "the job has a pod");
}

/** Builds a container's environment as the kubelet does. `optional` is the content of the optional ConfigMap. */
export function podVariables(
  podName: string,
  optional: Labels = {},
  { envFrom = [], env = [] }: Container = nodeContainer(),
): Labels {
  const fields: Labels = { "metadata.name": podName, "metadata.namespace": "default" };
  const variables: Record<string, string> = {};
  for (const { configMapRef: source } of envFrom) {
    const data = source?.optional ? optional : only<ConfigMap>("ConfigMap", source?.name).data;
    Object.assign(variables, data);
  }
  for (const { name, value, valueFrom } of env) {
    const expand = (whole: string, other: string): string => variables[other] ?? whole;
    variables[name] =
      value?.replaceAll(/\$\((\w+)\)/g, expand) ??
      present(fields[valueFrom?.fieldRef?.fieldPath ?? ""], "the field is known");
  }
  return variables;
}
