/** The syntax of the configuration file. */
import * as assert from "uvu/assert";
import { parseConfigFile, splitWords, utf8Bytes } from "../../src/config/config-file.ts";
import { suite } from "../support/suite.ts";

suite("config/config-file", (test) => {
  test("empty lines and comment lines are skipped, and lines keep their number", () => {
    const parsed = parseConfigFile("# a\r\n\r\n  PORT\t7000 \r\n  # b\nbind a  b");

    assert.equal(parsed, {
      ok: true,
      lines: [
        { number: 3, name: "port", values: ["7000"] },
        { number: 5, name: "bind", values: ["a", "b"] },
      ],
    });
  });

  test("a file is read as Windows and old editors save it", () => {
    const text = "# größer\r\nrequirepass pässword\r\nport 7000\r\n";
    const expected = Buffer.from(text).toString("latin1");
    for (const mark of ["", "\uFEFF"]) assert.is(utf8Bytes(Buffer.from(mark + text)), expected);
    assert.equal(parseConfigFile("# a\rrequirepass x\rport 1"), {
      ok: true,
      lines: [
        { number: 2, name: "requirepass", values: ["x"] },
        { number: 3, name: "port", values: ["1"] },
      ],
    });
  });

  test("other encodings are rejected", () => {
    for (const mark of ["", "\uFEFF"]) {
      const utf16 = Buffer.from(`${mark}port 7000\r\n`, "utf16le");
      assert.is(utf8Bytes(utf16), null);
      assert.is(utf8Bytes(utf16.swap16()), null);
    }
    assert.is(utf8Bytes(Buffer.from("requirepass pä", "latin1")), null);
  });

  test("quotes hold spaces, escapes and bytes as in redis.conf", () => {
    const cases: [string, string[] | null][] = [
      ['a "b c"', ["a", "b c"]],
      ['a ""', ["a", ""]],
      ["a ''", ["a", ""]],
      ['a "\\x41\\xfF\\n\\r\\t\\b\\a\\"\\\\\\q"', ["a", 'A\xff\n\r\t\b\x07"\\q']],
      ["a 'it\\'s \\n'", ["a", "it's \\n"]],
      ["a 'x\\\\'", ["a", "x\\\\"]],
      ["  a\tb  ", ["a", "b"]],
      ["a #b", ["a", "#b"]],
      ['a "b', null],
      ['a "b"c', null],
      ["a 'b", null],
      ['a b"c', null],
      ["", []],
    ];
    for (const [line, words] of cases) assert.equal(splitWords(line), words, line);
  });

  test("a quote left open is reported with its line", () => {
    const parsed = parseConfigFile('port 1\nrequirepass "abc\n');

    assert.is(parsed.ok, false);
    if (!parsed.ok) assert.is(parsed.number, 2);
  });

  test("a long line of quotes is parsed quickly", () => {
    const line = `a ${'\\"'.repeat(50_000)}`;
    const before = process.cpuUsage();

    assert.is(splitWords(line), null);
    assert.is(splitWords(`a "${'\\"'.repeat(50_000)}`), null);
    assert.ok(process.cpuUsage(before).user < 1_000_000);
  });
});
