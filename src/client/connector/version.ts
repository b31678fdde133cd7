/** The version in `package.json`, which a bundled application could not read. A test keeps the two equal. */
export const CONNECTOR_VERSION = "0.16.0";
