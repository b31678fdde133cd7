/** The MongoDB sink, against a real server. */
// runner: release
import * as assert from "uvu/assert";
import { MongoSink } from "../../src/history/mongo.ts";
import { storedText } from "../../src/history/stored-text.ts";
import { withMongo } from "../support/mongo.ts";
import { suite } from "../support/suite.ts";
import { append, AWKWARD_TEXTS, batchOf, cursorOf, START_MS } from "./events.ts";

suite(
  "history/mongo",
  (test) => {
    test("each request is one document, whatever the order and repetition of its events", async () => {
      await withMongo(async (mongo) => {
        const sink = new MongoSink(mongo.url(), 3_600_000);
        const find = async (name: string, filter = {}): Promise<Record<string, unknown>[]> =>
          mongo.use(async (db) => db.collection(name).find(filter).sort({ time: 1 }).toArray());
        try {
          await cursorOf(sink, "a");
          const batch = batchOf("a", 0, [
            { kind: "queued", request: "r1" },
            { kind: "timed-out", request: "r1", atMs: 5, waitedMs: 5 },
            { kind: "granted", request: "r2", atMs: 9, token: "1" },
            { kind: "released", atMs: 12, token: "1" },
          ]);
          assert.equal(await Promise.all([sink.store(batch), sink.store(batch)]), [4, 4]);
          await append(sink, "b", [{ sequence: 3, kind: "queued", request: "r2", atMs: 1 }]);

          const requests = await find("lock_requests");
          assert.equal(
            requests.map(({ result, queuedAt, expiresAt }) => [result, queuedAt, expiresAt]),
            [
              ["timed-out", new Date(START_MS), new Date(START_MS + 3_600_005)],
              ["granted", new Date(START_MS + 1), new Date(START_MS + 3_600_009)],
            ],
          );
          assert.equal(
            (await find("lock_events")).map(({ kind, missing }) => [kind, missing]),
            [
              ["gap", 2],
              ["released", undefined],
            ],
          );

          const awkward = AWKWARD_TEXTS.map((key, atMs) => ({ key, owner: key, atMs }));
          await append(sink, "c", awkward);
          assert.equal(
            (await find("lock_requests", { stream: "c" })).map(({ key }) => key),
            AWKWARD_TEXTS.map(storedText),
          );

          await mongo.use(async (db) =>
            db.collection("schema").updateMany({}, { $set: { version: 99 } }),
          );
          assert.match(
            String(await sink.store(batchOf("a", 4, [{}])).catch(String)),
            "schema version 99",
          );
        } finally {
          await sink.close();
        }
      });
    });
  },
  { needs: "mongod", timeoutMs: 120_000 },
);
