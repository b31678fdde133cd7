/** Lint rules for the pure directories that ban syntax which name-based rules cannot detect. */

const PROMISES = "pure folders are promise-free: append an effect and take the answer as an input";

/**
 * A rule that reports each node of the given kinds for which its test holds.
 *
 * @param {string} message
 * @param {Readonly<Record<string, (node: any) => boolean>>} kinds
 */
const forbidding = (message, kinds) => ({
  create: (/** @type {any} */ context) =>
    Object.fromEntries(
      Object.entries(kinds).map(([kind, isWrong]) => [
        kind,
        (/** @type {any} */ node) => {
          if (isWrong(node)) context.report({ node, message });
        },
      ]),
    ),
});

const always = () => true;
const isAsync = (/** @type {any} */ node) => node.async;

const lintPlugin = {
  meta: { name: "pure" },
  rules: {
    "no-promises": forbidding(PROMISES, {
      FunctionDeclaration: isAsync,
      FunctionExpression: isAsync,
      ArrowFunctionExpression: isAsync,
      AwaitExpression: always,
      ForOfStatement: (node) => node.await,
    }),
    "no-for-in": forbidding("iterate a Map or an array, whose order is fixed", {
      ForInStatement: always,
    }),
    "no-buffer": forbidding("bytes are latin-1 strings or Uint8Array here", {
      Identifier: ({ name }) => name === "Buffer",
    }),
    "no-throw": forbidding(
      "a bug goes through base/assert.ts, a condition is a value in the return type",
      { ThrowStatement: always },
    ),
  },
};

export default lintPlugin;
