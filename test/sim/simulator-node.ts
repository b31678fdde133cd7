/** The Node binary for long computations. CI sets `SIMULATOR_NODE` to a newer one, which is faster. */
export const SIMULATOR_NODE = process.env["SIMULATOR_NODE"] ?? process.execPath;
