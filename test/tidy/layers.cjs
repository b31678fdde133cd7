/**
 * The directories of `src` and their allowed imports. The dependency rules, the lint settings of the pure
 * directories and the layer diagram all come from this table.
 *
 * When you add a directory, rank it just above the highest directory that it imports. If it may import only
 * some of the lower directories, list them in `only`. List its npm packages in `packages`; each must be a
 * dependency with a documented reason. Tests check that every directory has a row.
 */

/**
 * @typedef {object} Layer
 * @property {string} folder Name below `src`.
 * @property {number} rank A directory may import only directories of a strictly lower rank.
 * @property {boolean} pure No Node, clock, randomness, timer or promise: runs in the simulator.
 * @property {boolean} [ports] Not pure in style, but reaches the outside through ports only.
 * @property {readonly string[]} [only] Folders below that it may import. All of them by default.
 * @property {readonly string[]} [packages] npm packages this folder may import, type imports included.
 * @property {string} holds The description in `src/README.md`.
 */

/** @type {readonly Layer[]} */
const layers = [
  { folder: "base", rank: 0, pure: true, holds: "limits, I/O interfaces, data structures" },
  { folder: "resp", rank: 1, pure: true, holds: "RESP2 and RESP3 codecs" },
  { folder: "paxos", rank: 1, pure: true, holds: "Multi-Paxos for one group" },
  { folder: "machine", rank: 1, pure: true, holds: "replicated state machine" },
  {
    folder: "agent",
    rank: 1,
    pure: false,
    ports: true,
    holds: "keeps an application's connections open when a node fails",
  },
  { folder: "admin", rank: 2, pure: true, holds: "errors and replies of administrative commands" },
  { folder: "statistics", rank: 2, pure: true, holds: "lock statistics by name pattern" },
  { folder: "wire", rank: 3, pure: true, holds: "message, log and snapshot codecs" },
  { folder: "commands", rank: 3, pure: true, holds: "command definitions" },
  { folder: "transport", rank: 3, pure: false, holds: "peer connections, TLS" },
  { folder: "config", rank: 3, pure: false, holds: "configuration options" },
  {
    folder: "backup",
    rank: 4,
    pure: false,
    ports: true,
    holds: "backup file format, copies of a cluster",
  },
  { folder: "storage", rank: 4, pure: false, holds: "log and checkpoint files" },
  {
    folder: "history",
    rank: 4,
    pure: false,
    packages: ["@electric-sql/pglite", "mongodb", "pg"],
    holds: "history databases",
  },
  { folder: "group", rank: 4, pure: false, ports: true, holds: "the interface of a Paxos group" },
  { folder: "replica", rank: 5, pure: false, ports: true, holds: "hosts Paxos groups" },
  { folder: "router", rank: 5, pure: false, ports: true, holds: "sends requests to groups" },
  { folder: "cluster", rank: 6, pure: false, ports: true, holds: "membership, moves, deadlocks" },
  {
    folder: "core",
    rank: 7,
    pure: false,
    ports: true,
    holds: "connects replica, router and cluster",
  },
  { folder: "server", rank: 8, pure: false, holds: "RESP server" },
  {
    folder: "http",
    rank: 8,
    pure: false,
    packages: ["@fastify/swagger", "fastify", "prom-client"],
    holds: "HTTP API, metrics, dashboard",
  },
  {
    folder: "node",
    rank: 9,
    pure: false,
    packages: ["@opentelemetry", "pino", "pino-pretty", "wasmoon-lua5.1"],
    holds: "node startup and shutdown",
  },
  {
    folder: "client",
    rank: 10,
    pure: false,
    packages: ["ioredis"],
    only: ["base", "agent"],
    holds: "TypeScript client",
  },
  {
    folder: "cli",
    rank: 11,
    pure: false,
    packages: ["@peculiar/x509", "pino", "pino-pretty", "reflect-metadata"],
    holds: "command-line interface",
  },
  {
    folder: "testing",
    rank: 11,
    pure: false,
    packages: ["ioredis"],
    holds: "server for users' unit tests",
  },
];

/** No directory may import these, regardless of rank. */
const ends = ["cli"];

/** These folders must work whether or not the node has a replica of a group. */
const replicaFree = ["group", "router", "cluster", "server", "http"];

/** Returns the other directories that `layer` may import. */
function allowed(layer) {
  const { rank, only } = layer;
  return layers.filter(
    ({ folder, rank: other }) =>
      other < rank && !ends.includes(folder) && (only === undefined || only.includes(folder)),
  );
}

const pureFolders = layers.filter(({ pure }) => pure).map(({ folder }) => folder);
const nodelessFolders = layers.filter(({ pure, ports }) => pure || ports).map((l) => l.folder);

function alternatives(names) {
  return names.map((name) => name.replace(/[.\-/]/g, "\\$&")).join("|");
}

/** Rules for dependency-cruiser; a violation is reported under the rule's name. */
function cruiserRules(statefulMachineFiles) {
  const severity = "error";
  const layerRules = layers.map((layer) => {
    const names = [layer.folder, ...allowed(layer).map(({ folder }) => folder)];
    return {
      name: `layer-${layer.folder}`,
      comment: `src/${layer.folder} may import only: ${names.join(", ")}`,
      severity,
      from: { path: `^src/${layer.folder}/` },
      to: { path: "^src/", pathNot: `^src/(${alternatives(names)})/` },
    };
  });
  const packageRules = layers.map(({ folder, packages = [] }) => ({
    name: `packages-${folder}`,
    comment: `src/${folder} may import only these packages: ${packages.join(", ") || "none"}`,
    severity,
    from: { path: `^src/${folder}/` },
    to: {
      dependencyTypesNot: ["local", "core", "unknown"],
      ...(packages.length > 0 && { pathNot: `node_modules/(${alternatives(packages)})/` }),
      path: "node_modules/",
    },
  }));
  return [
    ...layerRules,
    ...packageRules,
    {
      name: "no-group-internals",
      comment: "use the Group interface in src/group instead of a replica or its state machine",
      severity,
      from: { path: `^src/(${alternatives(replicaFree)})/` },
      to: { path: `^src/(replica/|machine/(${alternatives(statefulMachineFiles)})$)` },
    },
    {
      name: "no-unlisted-folder",
      comment: "every folder of src has a row in test/tidy/layers.cjs, and src has no loose files",
      severity,
      from: {},
      to: {
        path: "^src/",
        pathNot: `^src/(${alternatives(layers.map(({ folder }) => folder))})/`,
      },
    },
    {
      name: "no-core-in-pure",
      comment: "folders that run in the simulator reach Node through ports only, never by node:*",
      severity,
      from: { path: `^src/(${alternatives(nodelessFolders)})/` },
      to: { dependencyTypes: ["core"] },
    },
    {
      name: "no-import-of-ends",
      comment: `nobody imports ${ends.join(" or ")}`,
      severity,
      from: { path: "^(src|test|bench)/", pathNot: `^(src/(${alternatives(ends)})|test|bench)/` },
      to: { path: `^src/(${alternatives(ends)})/` },
    },
    {
      name: "src-not-to-test",
      comment: "production never imports tests, benches or what is outside src",
      severity,
      from: { path: "^src/" },
      to: { pathNot: "^src/", dependencyTypes: ["local"] },
    },
    {
      name: "not-to-dev-dependency",
      comment:
        "src imports only dependencies, and the optional peer dependencies that users install themselves",
      severity,
      from: { path: "^src/" },
      to: { dependencyTypes: ["npm-dev"], dependencyTypesNot: ["npm-peer"] },
    },
    {
      name: "optional-packages-on-demand",
      comment: "an optional package may be missing, so load it with import()",
      severity,
      from: { path: "^src/" },
      to: { dependencyTypes: ["npm-peer"], dependencyTypesNot: ["dynamic-import", "type-only"] },
    },
    {
      name: "not-to-undeclared",
      comment: "an import must resolve, and its package must stand in package.json",
      severity,
      from: {},
      to: {
        dependencyTypes: ["unknown", "undetermined", "npm-no-pkg", "npm-unknown"],
        // dependency-cruiser also labels a package in `peerDependenciesMeta` as "npm-no-pkg".
        // `npm install --save-prod` moves such a package to `dependencies` and keeps that entry.
        dependencyTypesNot: ["npm-peer", "npm"],
      },
    },
    {
      name: "no-circular",
      comment: "files of one folder do not import each other in a ring",
      severity,
      from: {},
      to: { circular: true },
    },
    {
      name: "no-orphans",
      comment: "a file nobody imports and that imports nothing is dead",
      severity,
      from: { orphan: true, path: "^src/", pathNot: "\\.d\\.ts$" },
      to: {},
    },
  ];
}

/** Options for `cruise()`. Type imports count, because they also couple a layer to a higher one. */
function cruiserOptions(statefulMachineFiles) {
  return {
    ruleSet: { forbidden: cruiserRules(statefulMachineFiles) },
    validate: true,
    skipAnalysisNotInRules: true,
    tsPreCompilationDeps: true,
    doNotFollow: { path: "node_modules" },
    exclude: { path: "^(test/support/fixtures|src/http/dashboard)/" },
    moduleSystems: ["es6", "cjs"],
    enhancedResolveOptions: {
      exportsFields: ["exports"],
      conditionNames: ["import", "require", "node", "default", "types"],
      mainFields: ["module", "main", "types"],
    },
  };
}

/**
 * The diagram in `src/README.md`. A directory may import the directories below it, and pure directories
 * have rounded boxes.
 */
function mermaid() {
  const ranks = [...new Set(layers.map(({ rank }) => rank))].sort((one, other) => other - one);
  const lines = ["flowchart TD"];
  for (const rank of ranks) {
    lines.push(`  subgraph rank${rank} [" "]`);
    for (const layer of layers.filter((candidate) => candidate.rank === rank)) {
      const [open, close] = layer.pure ? ["([", "])"] : ["[", "]"];
      lines.push(`    ${layer.folder}${open}"${layer.folder}"${close}`);
    }
    lines.push("  end");
  }
  lines.push(`  ${ranks.map((rank) => `rank${rank}`).join(" --> ")}`);
  return `${lines.join("\n")}\n`;
}

module.exports = { layers, pureFolders, nodelessFolders, cruiserOptions, cruiserRules, mermaid };
