/** Each kind of sink with its real destination, and a way to make any step of its work fail. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { closeSync, constants, createWriteStream, openSync, readFileSync } from "node:fs";
import type { AddressInfo, NetConnectOpts } from "node:net";
import { connect, createServer, Socket } from "node:net";
import { join } from "node:path";
import type { HistorySink } from "../../src/base/history-sink.ts";
import type { Document } from "../../src/history/documents.ts";
import { startEmbedded } from "../../src/history/embedded/database.ts";
import { JsonLinesSink } from "../../src/history/json-lines.ts";
import type { LineOutput } from "../../src/history/line-output.ts";
import { FileOutput, standardOutput } from "../../src/history/line-output.ts";
import { MongoSink } from "../../src/history/mongo.ts";
import { PostgresConnection } from "../../src/history/postgres/connection.ts";
import { PostgresSink } from "../../src/history/postgres/sink.ts";
import { withMongo } from "../support/mongo.ts";
import { withPostgres } from "../support/postgres.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import type { StreamContents } from "./accounting.ts";

/** Fails one step. Sending a request and receiving its reply are separate steps. */
export class Fault {
  /** The steps that still succeed. Negative once the fault has occurred. */
  remaining = Infinity;

  strikes(): boolean {
    this.remaining -= 1;
    return this.remaining === -1;
  }
}

export interface Subject {
  readonly sink: HistorySink;
  read(stream: string): Promise<StreamContents>;
  /** Removes the events after a cursor, as a failover does. Absent for JSON lines, which have no stored cursor. */
  readonly fallBack?: (stream: string, cursor: number) => Promise<void>;
}

type Body = (subject: Subject) => Promise<void>;
export type WithSubject = (fault: Fault, body: Body) => Promise<void>;

/** Treats each packet as a step, and breaks the connection instead of forwarding the one that fails. */
async function withProxy(
  target: NetConnectOpts,
  fault: Fault,
  body: (port: number) => Promise<void>,
): Promise<void> {
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect(target).setNoDelay();
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      from.on("data", (chunk) => (fault.strikes() ? from.destroy() : to.write(chunk)));
      from.on("error", () => undefined).on("close", () => to.destroy());
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  await body((server.address() as AddressInfo).port).finally(() => server.close());
}

async function withSql(directory: string, user: string, fault: Fault, body: Body): Promise<void> {
  const direct = new PostgresConnection(
    `postgres://${user}@localhost/postgres?sslmode=disable&host=${encodeURIComponent(directory)}`,
  );
  const ofStream = "stream = (SELECT number FROM paxlock.streams WHERE id = $1)";
  await withProxy({ path: join(directory, ".s.PGSQL.5432") }, fault, async (port) =>
    body({
      sink: new PostgresSink(`postgres://${user}@127.0.0.1:${port}/postgres?sslmode=disable`),
      async read(stream) {
        const events = await direct.query<{ sequence: number }>(
          `SELECT sequence::int FROM paxlock.lock_events WHERE ${ofStream}`,
          [stream],
        );
        const gaps = await direct.query<{ first: number; last: number }>(
          `SELECT first_sequence::int AS first, last_sequence::int AS last FROM paxlock.gaps WHERE ${ofStream}`,
          [stream],
        );
        return { sequences: events.map(({ sequence }) => sequence), gaps };
      },
      async fallBack(...values) {
        await direct.query(
          `DELETE FROM paxlock.lock_events WHERE ${ofStream} AND sequence > $2`,
          values,
        );
        await direct.query("UPDATE paxlock.streams SET sequence = $2 WHERE id = $1", values);
      },
    }),
  ).finally(async () => direct.close());
}

export const postgres: WithSubject = async (fault, body) =>
  withPostgres(async ({ directory }) => withSql(directory, "reader", fault, body));

export const embedded: WithSubject = async (fault, body) =>
  withTemporaryDirectory(async (directory) => {
    const database = await startEmbedded(directory, () => undefined);
    await withSql(database.socketDirectory, "postgres", fault, body).finally(async () =>
      database.close(),
    );
  });

function contentsOf(documents: readonly Document[]): StreamContents {
  const all = documents.map(({ kind, sequence, missing = 1 }) => ({
    kind,
    at: Number(sequence),
    more: Number(missing) - 1,
  }));
  return {
    sequences: all.filter(({ kind }) => kind !== "gap").map(({ at }) => at),
    gaps: all
      .filter(({ kind }) => kind === "gap")
      .map(({ at, more }) =>
        at < 0 ? { first: at, last: at + more } : { first: at - more, last: at },
      ),
  };
}

export const mongodb: WithSubject = async (fault, body) =>
  withMongo(async (mongo) =>
    mongo.use(async (database) => {
      const collections = ["lock_events", "lock_requests"].map((name) => database.collection(name));
      const target = { host: "127.0.0.1", port: Number(new URL(mongo.url()).port) };
      await withProxy(target, fault, async (port) =>
        body({
          // After each broken connection, the driver would otherwise pause for half a second.
          sink: new MongoSink(
            `mongodb://127.0.0.1:${port}/paxlock?minHeartbeatFrequencyMS=5`,
            null,
          ),
          async read(stream) {
            const found = await Promise.all(
              collections.map(async (one) => one.find({ stream }).toArray()),
            );
            return contentsOf(found.flat());
          },
          async fallBack(stream, sequence) {
            for (const one of collections)
              await one.deleteMany({ stream, sequence: { $gt: sequence } });
            await database
              .collection<{ _id: string }>("streams")
              .updateOne({ _id: stream }, { $set: { sequence } });
          },
        }),
      );
    }),
  );

/** A write can fail before its first line, after it, or after its last line. */
function linesSubject(
  output: LineOutput,
  fault: Fault,
  text: () => string | Promise<string>,
): Subject {
  const append = async (lines: string): Promise<void> => {
    const second = lines.indexOf("\n") + 1;
    for (const part of [lines.slice(0, second), lines.slice(second), ""]) {
      if (fault.strikes()) throw new Error("injected failure");
      await output.append(part);
    }
  };
  return {
    sink: new JsonLinesSink({ append, close: async () => output.close() }),
    async read(stream) {
      const lines = (await text()).split("\n").filter((line) => line.includes(`"${stream}"`));
      return contentsOf(lines.map((line) => JSON.parse(line) as Document));
    },
  };
}

export const file: WithSubject = async (fault, body) =>
  withTemporaryDirectory(async (directory) => {
    const path = join(directory, "history");
    await body(linesSubject(new FileOutput(path), fault, () => readFileSync(path, "utf8")));
  });

export const stdout: WithSubject = async (fault, body) =>
  withTemporaryDirectory(async (directory) => {
    const path = join(directory, "output");
    const fd = openSync(path, "w");
    const output = standardOutput(createWriteStream(path, { fd }));
    await body(linesSubject(output, fault, () => readFileSync(path, "utf8"))).finally(() =>
      closeSync(fd),
    );
  });

export const pipe: WithSubject = async (fault, body) =>
  withTemporaryDirectory(async (directory) => {
    const path = join(directory, "pipe");
    execFileSync("mkfifo", [path]);
    const reader = new Socket({ fd: openSync(path, constants.O_RDWR | constants.O_NONBLOCK) });
    const output = new FileOutput(path);
    let received = "";
    reader.on("data", (chunk) => (received += chunk.toString()));
    const text = async (): Promise<string> => {
      const marker = `end ${received.length}\n`;
      await output.append(marker);
      while (!received.endsWith(marker)) await once(reader, "data");
      return received;
    };
    await body(linesSubject(output, fault, text)).finally(() => reader.destroy());
  });
