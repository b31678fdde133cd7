/**
 * Fuzzes the decoder. Valid requests must decode as in `redis-parser`. Arbitrary bytes must not make it throw,
 * and must give the same result however they are split.
 */
import fc from "fast-check";
import RedisParser from "redis-parser";
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { decode, decoder, drain } from "./decoding.ts";
import { multibulk } from "./request-vectors.ts";

/** Latin-1 strings, mostly short ones of around 12 or 13 characters. */
const argument = fc
  .uint8Array({ maxLength: 40 })
  .map((bytes) => Buffer.from(bytes).toString("latin1"));
const longArgument = fc
  .tuple(argument, fc.integer({ min: 200, max: 2_000 }))
  .map(([text, times]) => text.repeat(times));
const command = fc.array(
  fc.oneof({ arbitrary: argument, weight: 20 }, { arbitrary: longArgument, weight: 1 }),
  { minLength: 1, maxLength: 14 },
);
const cutAt = fc.array(fc.double({ min: 0, max: 1, noNaN: true }), { maxLength: 10 });

/** Bytes that look like requests often enough to get past the first header. */
const nearlyRequests = fc
  .array(
    fc.oneof(
      { arbitrary: command.map((args) => multibulk(...args)), weight: 3 },
      fc.constantFrom("*", "$", "\r\n", "\r", "\n", "-1", "0", "1", "2", "$3\r\nabc", "*1\r\n"),
      fc.constantFrom('"', "'", "\\", " ", "\\x4", "a", "PING\r\n", "\0", '"a" "b"\n', "*2\r\n"),
      fc.integer({ min: -20, max: 20_000 }).map((length) => `$${length}\r\n`),
      fc.integer({ min: -20, max: 2_000_000 }).map((count) => `*${count}\r\n`),
      argument,
    ),
    { maxLength: 30 },
  )
  .map((parts) => parts.join(""));

suite("resp/decoder fuzz", (test) => {
  test("valid requests decode as in redis-parser, for any chunk boundaries", () => {
    fc.assert(
      fc.property(fc.array(command, { maxLength: 12 }), cutAt, (commands, cuts) => {
        const bytes = commands.map((args) => multibulk(...args)).join("");

        const decoded = decode(
          decoder(),
          bytes,
          cuts.map((ratio) => Math.floor(ratio * bytes.length)),
        );

        assert.equal(decoded, { commands: parsed(bytes), error: null });
        assert.equal(decoded.commands, commands);
      }),
      { numRuns: 300 },
    );
  });

  test("arbitrary bytes give the same commands and error for any chunk boundaries, and never throw", () => {
    fc.assert(
      fc.property(fc.oneof(nearlyRequests, argument), cutAt, fc.boolean(), (bytes, cuts, known) => {
        const subject = decoder({}, { authenticated: known });

        const whole = decode(subject, bytes);
        const pieces = decode(
          decoder({}, { authenticated: known }),
          bytes,
          cuts.map((ratio) => Math.floor(ratio * bytes.length)),
        );
        const single = decode(decoder({}, { authenticated: known }), bytes, [
          ...bytes.slice(1, 300).split("").keys(),
        ]);

        assert.equal(pieces, whole);
        assert.equal(single, whole);
        assert.ok(subject.bufferedBytes <= bytes.length, "buffers no more than it was fed");
        assert.ok(whole.error === null || subject.bufferedBytes === 0, "keeps nothing once dead");
      }),
      { numRuns: 2_000 },
    );
  });

  test("a fork returns the same commands as its decoder, from any position", () => {
    fc.assert(
      fc.property(nearlyRequests, cutAt, fc.nat(5), (bytes, cuts, skipped) => {
        const ends = [...cuts.map((ratio) => Math.floor(ratio * bytes.length)), bytes.length];
        const chunks = ends
          .sort((a, b) => a - b)
          .map((end, index) => Buffer.from(bytes.slice(ends[index - 1] ?? 0, end), "latin1"));
        const original = decoder();
        for (const chunk of chunks.splice(0, 2)) original.feed(chunk);
        for (let count = 0; count < skipped; count += 1) original.next();
        for (const chunk of chunks.splice(0, 2)) original.feed(chunk);

        const fork = original.fork();
        assert.is(fork.bufferedBytes, original.bufferedBytes);
        const [ahead, behind] = [fork, original].map((one) => {
          for (const chunk of chunks) one.feed(chunk);
          return [drain(one), one.error, one.bufferedBytes];
        });

        assert.equal(ahead, behind);
      }),
      { numRuns: 500 },
    );
  });

  test("buffered bytes and returned commands account for all valid input", () => {
    fc.assert(
      fc.property(fc.array(command, { minLength: 1, maxLength: 6 }), fc.nat(), (commands, at) => {
        const requests = commands.map((args) => multibulk(...args));
        const bytes = requests.join("");
        const subject = decoder();
        subject.feed(Buffer.from(bytes.slice(0, at % bytes.length), "latin1"));

        const done = drain(subject).length;

        const handedOut = requests.slice(0, done).join("").length;
        assert.is(subject.bufferedBytes, (at % bytes.length) - handedOut);
      }),
    );
  });
});

function parsed(bytes: string): string[][] {
  const commands: string[][] = [];
  const parser = new RedisParser({
    returnReply: (reply: unknown) => {
      commands.push((reply as Buffer[]).map((part) => part.toString("latin1")));
    },
    returnError: assert.unreachable,
    returnFatalError: assert.unreachable,
    returnBuffers: true,
  });
  parser.execute(Buffer.from(bytes, "latin1"));
  return commands;
}
