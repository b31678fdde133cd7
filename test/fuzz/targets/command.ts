/**
 * Commands, from their bytes to their encoded replies. The first byte of an input selects the protocol, the node, the
 * user and where the rest is divided into two reads. Further connections send variants of the input.
 */
import fc from "fast-check";
import { Prng } from "../../../src/base/prng.ts";
import type { ArgumentSpec } from "../../../src/commands/metadata.ts";
import { ALL } from "../../../src/commands/table.ts";
import { TestClient } from "../../server/streams/test-client.ts";
import { ANY_KEYS, dataCommand } from "../../differential/commands.ts";
import { REGRESSIONS } from "../../differential/regressions.ts";
import { requestVectors } from "../../resp/request-vectors.ts";
import { Choices } from "../../machine/script/generator/choices.ts";
import { command } from "../../machine/script/generator/command-mixes.ts";
import * as scripts from "../../machine/script/vectors.ts";
import { FuzzedCluster, TENANT_LOGIN } from "../cluster.ts";
import { assertWellFormed } from "../replies.ts";
import type { FuzzTarget } from "../target.ts";
import { bytesOf, textOf } from "../target.ts";

const MODE = { resp3: 1, follower: 2, tenant: 4 };
const SAMPLE_BYTES_MAX = 600;
const SPECS = ALL.flatMap((spec) => spec.subcommands ?? [spec]);

/** The values at which parsers tend to fail. In upper case, the bytes B5 and FF no longer fit in a byte. */
const ODD_WORDS = [
  ...[31n, 32n, 53n, 63n].flatMap((bits) => [2n ** bits - 1n, 2n ** bits, -(2n ** bits)]),
  ...["-1", "0", "-0", "0.5", "1e308", "inf", "nan", '""', "\xff", "\xb5", "__proto__"],
  ...['"\\r\\n"', "x".repeat(20_000)],
].map(String);

const VARIANTS = 4;

/** Replaces one argument with an odd value. Byte mutations rarely do that, and no coverage leads them there. */
function variantOf(text: string, random: Prng): string {
  const found = [...text.matchAll(/(?<= )[^\s"]+(?=\s)/g)];
  if (found.length === 0) return "";
  const { index, 0: word } = random.pick(found);
  return text.slice(0, index) + random.pick(ODD_WORDS) + text.slice(index + word.length);
}

export const fuzz: FuzzTarget["fuzz"] = (input) => {
  const [mode = 0, text] = [input[0], textOf(input.subarray(1))];
  const random = new Prng(textOf(input));
  const texts = [text, ...Array.from({ length: VARIANTS }, () => variantOf(text, random))];
  const login = mode & MODE.tenant ? `AUTH ${TENANT_LOGIN.user} ${TENANT_LOGIN.password}` : "";
  FuzzedCluster.run(text, (cluster) => {
    const { node } = cluster;
    const frontEnd = cluster.frontEnd(mode & MODE.follower ? "follower" : "leader");
    const clients = texts.map((sent) => {
      const client = new TestClient(node, frontEnd);
      const cut = Math.floor((sent.length * (mode >> 3)) / 32);
      const hello = `HELLO ${mode & MODE.resp3 ? 3 : 2} ${login}\r\n`;
      for (const part of [hello, sent.slice(0, cut), `${sent.slice(cut)}\r\n`])
        client.write(bytesOf(part));
      return client;
    });
    node.pass(30);
    for (const client of clients) client.close();
    node.pass(10);
    for (const client of clients) assertWellFormed(client.text);
  });
};

/** An inline command has no lengths that a mutation would have to keep right. */
function inline(args: readonly string[]): string {
  const escaped = (char: string): string =>
    `\\x${char.charCodeAt(0).toString(16).padStart(2, "0")}`;
  const quoted = (word: string): string => `"${word.replace(/[^ -~]|["\\]/g, escaped)}"`;
  return `${args.map((word) => (/^[\w.:*-]+$/.test(word) ? word : quoted(word))).join(" ")}\r\n`;
}

export const samples: FuzzTarget["samples"] = () => {
  const generated = SPECS.flatMap((spec) =>
    [1, 2, 3].map((seed) => inline(command(new Choices(`${spec.name} ${seed}`), "", spec))),
  );
  const programs = fc.sample(fc.array(dataCommand(ANY_KEYS), { minLength: 4, maxLength: 8 }), {
    seed: 1,
    numRuns: 100,
  });
  const texts = [
    ...generated,
    ...[...programs, ...REGRESSIONS.map(({ commands }) => commands)].map((commands) =>
      commands.map(inline).join(""),
    ),
    ...[scripts.returning, scripts.calling, scripts.libraries, scripts.packing]
      .flat()
      .map(({ body }) => inline(["EVAL", body, "0"])),
    ...requestVectors.map(({ bytes }) => bytes),
    "LOCK.ACQUIRE a me 1000\r\nLOCK.ACQUIRE a you 1000 WAIT 10 ASYNC\r\nLOCK.INFO a\r\nLOCK.RELEASE a me\r\n",
    "WATCH a\r\nMULTI\r\nSET a 1 PX 20\r\nHSET h f 1\r\nPUBLISH c m\r\nEXEC\r\n",
    "CLIENT TRACKING ON\r\nGET a\r\nSET a 1\r\nSUBSCRIBE c\r\nPSUBSCRIBE *\r\nPUBLISH c m\r\nRESET\r\n",
  ];
  return texts
    .filter(({ length }) => length <= SAMPLE_BYTES_MAX)
    .map((text, index) => bytesOf(String.fromCharCode((index * 37) % 256) + text));
};

export const words: FuzzTarget["words"] = () => {
  const tokens = (specs: readonly ArgumentSpec[] = []): string[] =>
    specs.flatMap((spec) => [spec.token ?? [], tokens(spec.arguments)].flat());
  const names = SPECS.flatMap((spec) => [spec.name.replace("|", " "), ...tokens(spec.arguments)]);
  return [...new Set([...names, ...ODD_WORDS.filter(({ length }) => length < 30)])].map(
    (word) => ` ${word} `,
  );
};
