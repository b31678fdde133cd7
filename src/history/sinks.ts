/** Opens the sinks that `--history` names, and adapts them to the exporter, which uses no promises. */
import type { Writable } from "node:stream";
import type { HistoryPort, HistorySink, OwnerForm } from "../base/history-sink.ts";
import type { Millis } from "../base/ids.ts";
import type { HistoryTarget } from "../config/history-targets.ts";
import { JsonLinesSink } from "./json-lines.ts";
import { FileOutput, standardOutput } from "./line-output.ts";
import { MongoSink } from "./mongo.ts";
import { withOwnerForm } from "./owner-digest.ts";
import { PostgresSink } from "./postgres/sink.ts";

/** How long a stopping node waits for a database that does not answer. */
const CLOSE_MS = 500;

interface SinkOptions {
  /** 0 for forever. */
  readonly keepMs: Millis;
  readonly stdout: Writable;
  readonly owners: OwnerForm;
}

export interface OpenSinks {
  readonly ports: ReadonlyMap<string, HistoryPort>;
  close(): Promise<void>;
}

/** Connects to nothing yet, so it succeeds while a database is down. */
export function openSinks(
  targets: readonly HistoryTarget[],
  { keepMs, stdout, owners }: SinkOptions,
): OpenSinks {
  const sinks = targets.map((target) => ({ target, sink: sinkOf(target, keepMs, stdout) }));
  return {
    ports: new Map(sinks.map(({ target, sink }) => [target.name, portOf(sink, target, owners)])),
    async close() {
      const closed = Promise.allSettled(sinks.map(async ({ sink }) => sink.close()));
      await Promise.race([closed, new Promise((resolve) => setTimeout(resolve, CLOSE_MS).unref())]);
    },
  };
}

function sinkOf({ kind, location }: HistoryTarget, keepMs: Millis, stdout: Writable): HistorySink {
  switch (kind) {
    case "postgres":
      return new PostgresSink(location);
    case "mongodb":
      return new MongoSink(location, keepMs === 0 ? null : keepMs);
    case "file":
      return new JsonLinesSink(new FileOutput(location));
    case "stdout":
      return new JsonLinesSink(standardOutput(stdout));
  }
}

export function portOf(sink: HistorySink, target: HistoryTarget, owners: OwnerForm): HistoryPort {
  const explain = (thrown: unknown): string => withoutSecrets(causeOf(thrown), target);
  return {
    cursor: (progress, done) => void sink.cursor(progress).catch(explain).then(done),
    store: (batch, secret, done) =>
      void sink
        .store(withOwnerForm(batch, owners, secret))
        .catch(explain)
        .then(done),
    expire: (cluster, keepMs, done) =>
      void sink
        .expire(cluster, keepMs)
        .then(() => null, explain)
        .then(done),
  };
}

/** Returns an error's message. Unwraps the empty `AggregateError` that a host with several addresses causes. */
export function causeOf(thrown: unknown): string {
  if (thrown instanceof AggregateError && thrown.message === "") return causeOf(thrown.errors[0]);
  return (thrown instanceof Error ? thrown.message : String(thrown)) || "unknown error";
}

/** Removes the sink's URL and passwords from an error message, because a driver may quote a URL that it cannot parse. */
export function withoutSecrets(message: string, { kind, name, location }: HistoryTarget): string {
  if (kind === "file" || kind === "stdout") return message;
  const found = [...location.matchAll(/\/\/[^:@]*:([^@]+)@|password=([^&]+)/gi)];
  const secrets = found.flatMap(([, inUser, inQuery]) => {
    const secret = inUser ?? inQuery ?? "";
    return [secret, new URLSearchParams(`s=${secret}`).get("s") || secret];
  });
  const text = message.replaceAll(location, name);
  return secrets.reduce((rest, secret) => rest.replaceAll(secret, "(redacted)"), text);
}
