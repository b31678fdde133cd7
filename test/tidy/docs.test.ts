/**
 * Checks that the documentation matches the code's declarations in both directions, and that its links and
 * paths exist. `npm run docs` fixes a failure in a generated section.
 */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join, posix } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { ERROR_CODES } from "../../src/commands/error-codes.ts";
import { ALL } from "../../src/commands/table.ts";
import { environmentName, EXEC_VARIABLES, OPTIONS } from "../../src/config/options.ts";
import type { Result } from "../libraries/results.ts";
import { suite } from "../support/suite.ts";
import { COMMAND_GROUPS, COMMAND_NOTES } from "./command-notes.ts";
import { commandSyntax } from "./command-syntax.ts";
import { DEPENDENCY_REASONS, DEV_DEPENDENCY_REASONS } from "./dependency-reasons.ts";
import { readMarkdown } from "./markdown.ts";
import { README, readPages, type Pages } from "./pages.ts";
import { QUOTED_FIGURES, unbroken, unsupportedResults } from "./quoted-figures.ts";
import {
  commandTables,
  documentedLimits,
  errorTable,
  librarySentence,
  libraryTable,
  limitValue,
  markdownTable,
  optionTables,
  SECTIONS,
  withSections,
} from "./readme-sections.ts";

const root = fileURLToPath(new URL("../../", import.meta.url));
const readText = (path: string): string => readFileSync(join(root, path), "utf8");
const INDEX = "docs/README.md";
const LOCKS = "docs/locks.md";
const pages = readPages();
const readme = pages.get(README) ?? "";
/** All pages concatenated, for text that may appear in any of them. */
const everything = [...pages.values()].join("\n");

interface Manifest {
  readonly files: readonly string[];
  readonly scripts: Readonly<Record<string, string>>;
  readonly dependencies: Readonly<Record<string, string>>;
  readonly devDependencies: Readonly<Record<string, string>>;
}
const manifest = JSON.parse(readText("package.json")) as Manifest;

/** Returns the lines that only one of the texts has, each prefixed with its diff sign. */
function changes(before: string, after: string): string[] {
  const [old, fresh] = [before.split("\n"), after.split("\n")];
  return [
    ...old.filter((line) => !fresh.includes(line)).map((line) => `- ${line}`),
    ...fresh.filter((line) => !old.includes(line)).map((line) => `+ ${line}`),
  ];
}

/** Returns the problems in the generated sections of the pages. */
function sectionOffences(before: Pages): string[] {
  const written = withSections(before);
  const changed = [...before].flatMap(([path, text]) => {
    const fresh = written.pages.get(path) ?? "";
    const lines = changes(text, fresh);
    if (lines.length === 0 && fresh !== text) lines.push("lines are in another order");
    return lines.map((line) => `${path}: ${line}`);
  });
  return [...written.problems, ...changed];
}

/** The documents with one of them changed. */
function withPage(path: string, text: string): Pages {
  return new Map([...pages, [path, text]]);
}

/** Returns the broken links and paths in a page. */
function deadReferences(path: string, text: string): string[] {
  const { anchors, links, codeSpans } = readMarkdown(text);
  const there = (target: string): boolean => existsSync(join(root, target));
  const dead = links.flatMap(({ target, line }) => {
    if (/^[a-z]+:/.test(target)) return [];
    const [file = "", anchor] = target.split("#");
    const isThere =
      file === ""
        ? anchor !== undefined && anchors.has(anchor)
        : there(join(dirname(path), file)) &&
          (anchor === undefined ||
            readMarkdown(readText(join(dirname(path), file))).anchors.has(anchor));
    return isThere ? [] : [`${path}:${line}: ${target}`];
  });
  const paths = codeSpans.flatMap(({ text: span, line }) =>
    /^(?:src|test|bench|docs|docker|\.ci)\/[\w./-]+$/.test(span) && !there(span)
      ? [`${path}:${line}: ${span}`]
      : [],
  );
  return [...dead, ...paths];
}

/** The files that a page links, as paths from the root. */
function linkedFiles(path: string): string[] {
  return readMarkdown(pages.get(path) ?? "")
    .links.filter(({ target }) => !/^(?:[a-z]+:|#)/.test(target))
    .map(({ target }) => posix.join(posix.dirname(path), target.split("#")[0] ?? ""));
}

/** Returns the codes that start the texts passed to `errorReply` in a source file. */
function errorCodesIn(source: string): string[] {
  return [...source.matchAll(/errorReply\(\s*["'`]([A-Z]+) /g)].map(([, code = ""]) => code);
}

function sources(): string[] {
  return readdirSync(join(root, "src"), { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".ts"))
    .map((path) => readText(join("src", path)));
}

suite("tidy/docs: generated parts", (test) => {
  test("the generated documentation is up to date (run npm run docs)", () => {
    assert.equal(sectionOffences(pages), []);
  });

  test("[planted] a missing row, an extra row and a changed word in generated documentation are detected", () => {
    for (const name of SECTIONS.keys()) {
      // These sections contain no table.
      if (name === "layers-drawing" || name === "libraries") continue;
      const mark = `<!-- generated: ${name} -->`;
      const [path, page] = [...pages].find(([, text]) => text.includes(mark)) ?? ["", ""];
      const start = page.indexOf(mark);
      const row = page.indexOf("\n| ", page.indexOf("|---|", start)) + 1;
      const end = page.indexOf("\n", row) + 1;
      const without = page.slice(0, row) + page.slice(end);
      const extra = `${page.slice(0, end)}| \`NOSUCH\` | x | x |\n${page.slice(end)}`;
      const other = `${page.slice(0, row + 2)}x${page.slice(row + 2)}`;

      for (const text of [without, extra, other]) {
        const planted = withPage(path, text);
        assert.ok(sectionOffences(planted).length > 0, name);
        assert.is(withSections(planted).pages.get(path), page, `npm run docs mends ${name}`);
      }
    }
  });

  test("[planted] a missing, duplicate or unknown generated section is detected", () => {
    const mark = (name: string): string =>
      `<!-- generated: ${name} -->\n<!-- /generated: ${name} -->\n`;
    const limitsPage = "docs/reference/limits.md";

    assert.equal(sectionOffences(withPage(README, `${readme}\n${mark("errors")}`)).slice(0, 1), [
      "the part errors is there 2 times, not once",
    ]);
    assert.ok(
      sectionOffences(withPage(limitsPage, "# Limits\n")).includes(
        "the part limits is there 0 times, not once",
      ),
    );
    assert.ok(
      sectionOffences(withPage(README, `${readme}\n${mark("weather")}`)).includes(
        "README.md: nothing makes the part weather",
      ),
    );
  });

  test("every command, error, option and their subcommands are in their tables", () => {
    const commands = commandTables(ALL);
    const errors = errorTable(ERROR_CODES);
    const options = optionTables(OPTIONS);

    for (const spec of ALL) {
      const name = spec.name.toUpperCase();
      const listed = commands.split("## Notes")[0] ?? "";
      assert.ok(listed.includes(`\`${name}\``) || listed.includes(`\`${name} `), name);
      const subcommands = listed.split(`\`${name}\` (`)[1]?.split(")")[0]?.split(", ") ?? [];
      for (const sub of spec.subcommands ?? []) {
        const word = sub.name.slice(name.length + 1).toUpperCase();
        assert.ok(subcommands.includes(word) || listed.includes(`\`${name} ${word}`), sub.name);
      }
    }
    for (const { code } of ERROR_CODES) assert.ok(errors.includes(`| \`${code}\` |`), code);
    for (const { name } of OPTIONS) assert.ok(options.includes(`| \`--${name}\` `), name);
  });

  test("every lock command appears in a transcript that tests execute", () => {
    const executed = readMarkdown(readText(LOCKS) + readText("test/readme/hidden/locks.md"))
      .blocks.filter(({ language, remarks }) => language === "console" && !remarks.has("not run"))
      .flatMap(({ text }) => text.match(/^(?:\$|127\.0\.0\.1:6379>) .*/gm) ?? [])
      .flatMap((line) => line.match(/\bLOCK\.[A-Z]+/g) ?? []);
    const names = ALL.filter(({ group }) => group === "lock").map(({ name }) => name.toUpperCase());

    assert.ok(names.length > 0);
    assert.equal(
      names.filter((name) => !executed.includes(name)),
      [],
    );
  });

  test("a library with a failed run does not count as tested", () => {
    const run = { version: "1", mode: "one address", what: "its own tests", passed: 3 } as const;
    const results: Result[] = [
      { ...run, library: "a", language: "Go" },
      { ...run, library: "a", language: "Java" },
      { ...run, library: "a", language: "Java", what: "contention", passed: null },
      { ...run, library: "b", language: "C", mode: "cluster" },
    ];

    assert.match(librarySentence(results), "2 unmodified Redis libraries for C and Go");
    assert.match(libraryTable(results), "| a 1 | Java | upstream | main: **contention failed** |");
  });

  test("command notes refer to existing commands, and every command group has a title", () => {
    const names = new Set<string>(ALL.map(({ name }) => name));

    assert.equal(
      COMMAND_NOTES.flatMap(({ commands }) => commands).filter((name) => !names.has(name)),
      [],
    );
    assert.equal([...COMMAND_GROUPS.keys()], [...new Set(ALL.map(({ group }) => group))]);
  });

  // A package that a developer is only trying needs no entry yet.
  if (process.env["CI"]) {
    test("exactly the packages in package.json have a documented purpose", () => {
      const advice = "update test/tidy/dependency-reasons.ts";
      assert.equal([...DEPENDENCY_REASONS.keys()], Object.keys(manifest.dependencies), advice);
      assert.equal(
        [...DEV_DEPENDENCY_REASONS.keys()],
        Object.keys(manifest.devDependencies),
        advice,
      );
    });
  }

  test("every error code in the source is in the registry", () => {
    const registered = new Set(ERROR_CODES.map(({ code }) => code));
    const used = new Set(sources().flatMap(errorCodesIn));

    assert.ok(used.has("ERR") && used.has("TRYAGAIN") && used.has("MISCONF"));
    assert.equal(
      [...used].filter((code) => !registered.has(code)),
      [],
    );
  });

  test("syntax shows alternatives, repetition and what is optional as Redis does", () => {
    const syntax = (name: string): string => {
      const spec = ALL.find((each) => each.name === name);
      return spec === undefined ? "" : commandSyntax(spec);
    };

    assert.is(syntax("mset"), "MSET key value [key value ...]");
    assert.is(syntax("expire"), "EXPIRE key seconds [NX | XX | GT | LT]");
    assert.is(syntax("ping"), "PING [message]");
    assert.match(syntax("set"), /^SET key value \[NX \| XX \|.*\] \[GET\] \[EX seconds \| PX /);
    assert.is(syntax("slowlog"), "SLOWLOG GET | LEN | RESET | HELP");
  });

  test("limits are documented from their source comments, in the unit that each constant's name implies", () => {
    const source =
      "/**\n * One. Two\n * three. Four.\n *\n * Internal.\n */\nexport const A_BYTES_MAX = 1;\n/** No. */\nconst b = 1;\n";

    assert.equal(documentedLimits(source), [
      { name: "A_BYTES_MAX", subject: "One", reason: "Two three. Four." },
    ]);
    assert.is(limitValue("A_BYTES_MAX", 65_536), "64 KB");
    assert.is(limitValue("BYTES_MAX", 2 * 1024 * 1024), "2 MB");
    assert.is(limitValue("BYTES_MAX", 2 ** 30), "1 GB");
    assert.is(limitValue("LEASE_MS", 2 ** 52), "2^52 ms");
    assert.is(limitValue("ROWS", 12_345), "12,345");
    assert.is(markdownTable(["a"], [["x|y\nz"]]), "| a |\n|---|\n| x\\|y z |\n");
  });
});

suite("tidy/docs: references", (test) => {
  test("links and paths of all documents lead somewhere", () => {
    assert.equal(
      [...pages].flatMap(([path, text]) => deadReferences(path, text)),
      [],
    );
  });

  test("the index links every page of the manual, and every page can be reached from the README", () => {
    const linked = [INDEX, ...linkedFiles(INDEX)];
    const reached = new Set([README]);
    for (const path of reached) for (const file of linkedFiles(path)) reached.add(file);

    assert.ok(pages.has("src/paxos/README.md") && pages.has("docs/reference/options.md"));
    assert.equal(
      [...pages.keys()].filter(
        (path) => !reached.has(path) || (path.startsWith("docs/") && !linked.includes(path)),
      ),
      [],
    );
  });

  test("the package has every page, and every file that the manual links or names", () => {
    const manual = [...pages].filter(([path]) => path === README || path.startsWith("docs/"));
    const named = manual.flatMap(([path, text]) => [
      ...linkedFiles(path),
      ...(text.match(/(?<![\w/])docker\/[\w./-]*\w/g) ?? []),
    ]);
    const isPacked = (path: string): boolean =>
      (/^src\/.*README\.md$/.test(path) && manifest.files.includes("src/**/README.md")) ||
      manifest.files.some((entry) => path === entry || path.startsWith(`${entry}/`));

    assert.equal(
      [...pages.keys(), ...named].filter(
        (path) => !isPacked(path) || !existsSync(join(root, path)),
      ),
      [],
    );
  });

  test("[planted] a dead link, anchor and path are found", () => {
    const text =
      "# A b, c\n[x](#a-b-c) [x](#a-c) [y](src/nosuch) `[z](no)` `src/base/nosuch.ts`\n" +
      "```sh\n[x](#in-a-block)\n```\n[p](src/paxos/README.md#invariants) [p](LICENSE#x) `test/`\n";

    assert.equal(deadReferences("README.md", text), [
      "README.md:2: #a-c",
      "README.md:2: src/nosuch",
      "README.md:6: LICENSE#x",
      "README.md:2: src/base/nosuch.ts",
    ]);
    assert.equal(
      deadReferences(
        "src/base/README.md",
        "# A\n[x](../paxos/README.md#invariants) [x](../paxos/README.md#a) [y](src/base)\n",
      ),
      ["src/base/README.md:2: ../paxos/README.md#a", "src/base/README.md:2: src/base"],
    );
  });

  test("every npm script and environment variable in the documentation exists", () => {
    const scripts = [...everything.matchAll(/\bnpm run ([\w:]+)/g)].map(([, name = ""]) => name);
    const variables = [...everything.matchAll(/\bPAXLOCK_[A-Z_]+\b/g)].map(([name]) => name);
    const deployed = readText("docker/compose.yaml") + readText("docker/haproxy.cfg");
    const known = new Set<string>([
      ...OPTIONS.map(environmentName),
      ...EXEC_VARIABLES,
      ...[...deployed.matchAll(/\$\{(\w+)/g)].map(([, name = ""]) => name),
    ]);

    assert.ok(scripts.includes("bench") && variables.length > 0);
    assert.equal(
      scripts.filter((name) => manifest.scripts[name] === undefined),
      [],
    );
    assert.equal(
      variables.filter((name) => !known.has(name)),
      [],
    );
  });

  test("the README's headline numbers match their sources", () => {
    const wrong = QUOTED_FIGURES.flatMap(({ quoted, file, source }) => [
      ...(unbroken(readme).includes(quoted) ? [] : [`${README} does not say: ${quoted}`]),
      ...(unbroken(readText(file)).includes(source) ? [] : [`${file} does not say: ${source}`]),
    ]);

    assert.equal(wrong, []);
  });

  test("the README's comparison has only results and commits of the manual", () => {
    const benchmarks = readText("docs/benchmarks.md");
    assert.equal(unsupportedResults(readme, benchmarks), []);
    const planted = readme.replace("<!-- /bench -->", "9,876,543 at 0123abcd <!-- /bench -->");
    assert.equal(unsupportedResults(planted, benchmarks), ["9,876,543", "0123abcd"]);
  });

  test("benchmark results come with command, commit, date and machine", () => {
    for (const page of ["docs/benchmarks.md", "bench/README.md"].map((path) => readText(path))) {
      const results = page.slice(page.indexOf("<!-- bench: "));
      // The notes also have a table of message types, which is not a measurement.
      const sources = results
        .split("\n\n")
        .flatMap((part, index, parts) => (/^\|.*--:/m.test(part) ? [parts[index + 1] ?? ""] : []));

      assert.ok(sources.length > 0);
      for (const source of sources)
        assert.match(
          source,
          /^`npm run bench .*`, Paxlock \S+ \(commit [0-9a-f]{8}\) on Node\.js \S+, 20\d\d-\d\d-\d\d, \d+ cores \(.+\), \d+ GB$/,
        );
      assert.not.match(results, "--short");
    }
  });
});
