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
import ts from "typescript";

/** Expects the output of esbuild, which lists all exports in the last statement. */
export function inFunctionScope(path: string, text: string): string {
  const source = ts.createSourceFile(path, text, ts.ScriptTarget.Latest);
  const last = source.statements.at(-1);
  if (last === undefined || !ts.isExportDeclaration(last)) return text;
  if (last.exportClause === undefined || !ts.isNamedExports(last.exportClause)) return text;

  const imports = source.statements.filter(ts.isImportDeclaration);
  const parameters = imports.flatMap(namedImports);
  const exported = last.exportClause.elements.map(
    ({ name, propertyName = name }) => propertyName.text,
  );
  const results = [...new Set(exported)].filter((name) => !parameters.includes(name)).join();
  const oneLine = (node: ts.Node): string => node.getText(source).replaceAll("\n", "");

  const edits = new Map<ts.Node, string>(imports.map((statement) => [statement, ""]));
  edits.set(last, `return {${results}}; })(${parameters.join()}); ${oneLine(last)}`);
  const opening = `const {${results}} = (function (${parameters.join()}) {`;
  return imports.map(oneLine).join("") + opening + replaceNodes(source, edits);
}

function namedImports({ importClause }: ts.ImportDeclaration): string[] {
  const bindings = importClause?.namedBindings;
  if (bindings === undefined || !ts.isNamedImports(bindings)) return [];
  return bindings.elements.map(({ name }) => name.text);
}

/** Replaces nodes, given in source order. Every line keeps its number, so that the source map stays valid. */
function replaceNodes(source: ts.SourceFile, edits: ReadonlyMap<ts.Node, string>): string {
  let result = "";
  let position = 0;
  for (const [node, text] of edits) {
    const lineBreaks = node.getText(source).replaceAll(/[^\n]/g, "");
    result += source.text.slice(position, node.getStart(source)) + text + lineBreaks;
    position = node.end;
  }
  return result + source.text.slice(position);
}
