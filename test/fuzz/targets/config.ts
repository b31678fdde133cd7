/** A configuration file. Every file that it names has the same contents. */
import { assert } from "../../../src/base/assert.ts";
import { loadConfiguration } from "../../../src/config/load.ts";
import { OPTIONS } from "../../../src/config/options.ts";
import { Settings } from "../../../src/config/settings.ts";
import type { FuzzTarget } from "../target.ts";
import { bytesOf } from "../target.ts";

export const fuzz: FuzzTarget["fuzz"] = (input) => {
  const loaded = loadConfiguration({
    ...{ argv: ["--config", "paxlock.conf"], env: {}, workingDirectory: "/" },
    readFile: () => input,
  });
  if (loaded.ok) new Settings(loaded.configuration).parameters({ port: 1, maxMemory: 1 });
  else assert(!loaded.message.includes("\n"), "the error is one line");
};

const VALUES = ["yes", "1", "10s", "64mb", "127.0.0.1:7000", '"a \\x41"', "file"];

const FILES = [
  "node-id 1\npeers 1=a:7001,2=[::1]:7002,3=c:7003\nport 6379\ndir data\ncluster-id one\n",
  "# Redis\r\nbind 127.0.0.1 -::1\r\nsave 900 1\r\nrequirepass 'a b'\r\nappendonly yes\r\n",
  "client-output-buffer-limit pubsub 32mb 8mb 60\nnotify-keyspace-events KEA\ninclude other.conf\n",
  "history postgres://user:secret@a:5432,b/locks?sslmode=verify-full\nhistory-retention 30d\n",
  "history mongodb://a:27017/locks\nhistory-keys job:*\n",
];

export const samples: FuzzTarget["samples"] = () =>
  [...FILES, ...names().flatMap((name) => VALUES.map((value) => `${name} ${value}\n`))].map(
    bytesOf,
  );

const names = (): string[] => OPTIONS.map(({ name }) => name);

export const words: FuzzTarget["words"] = () => [
  ...names().map((name) => `\n${name} `),
  ...VALUES,
  ...["__proto__", "constructor", "\xef\xbb\xbf", "\xff\xfe", "%", "9".repeat(20)],
];
