/**
 * Moves the code of a bundled chunk into a function:
 *
 *     import { a } from "…"; const { b } = (function (a) { …; return { b }; })(a); export { b };
 *
 * V8 assumes that any import or top-level variable of a module can change, so it reloads and checks one at each use.
 * It treats a function's variables as constants unless they are reassigned.
 *
 * Exports are copied once, so the source must not export a variable that changes. The linter enforces that.
 */
import { transformSync } from "esbuild";

// Patterns find the statements, because the TypeScript parser would double the CPU time of a rebuild.
const IMPORTS = /^ *import [^";]*"[^"\n]+";$/gm;
/** The last statement, which only the source map comment may follow. */
const EXPORTS = /export \{[^}]*\};(?=\s*(?:\/\/.*\s*)?$)/;
/** A comment in code, but a syntax error in a template literal. */
const PROBE = "/* ${ cannot move an import out of a template literal */";

/** Expects the unminified output of esbuild. Every line keeps its number, so that the source map stays valid. */
export function inFunctionScope(path: string, text: string): string {
  const exports = EXPORTS.exec(text)?.[0];
  if (exports === undefined) return text;
  transformSync(text.replace(IMPORTS, `$&${PROBE}`), { sourcefile: path });

  const imports = text.match(IMPORTS)?.join("") ?? "";
  const parameters = specifiers(imports).map((name) => name.replace(/.* as /, ""));
  const exported = specifiers(exports).map((name) => name.replace(/ as .*/, ""));
  const results = [...new Set(exported)].filter((name) => !parameters.includes(name)).join();

  const opening = `const {${results}} = (function (${parameters.join()}) {`;
  const closing = `return {${results}}; })(${parameters.join()}); ${oneLine(exports)}`;
  const body = text
    .replace(IMPORTS, lineBreaks)
    .replace(EXPORTS, () => closing + lineBreaks(exports));
  return oneLine(imports) + opening + body;
}

/** Returns the items between braces, such as `a` and `b as c`. */
function specifiers(statements: string): string[] {
  const lists = statements.match(/\{[^}]*\}/g) ?? [];
  return lists.flatMap((list) => list.match(/[^\s{},]+(?: as [^\s{},]+)?/g) ?? []);
}

function oneLine(text: string): string {
  return text.replaceAll("\n", "");
}

function lineBreaks(text: string): string {
  return text.replaceAll(/[^\n]/g, "");
}
