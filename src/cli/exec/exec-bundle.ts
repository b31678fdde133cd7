/** The entry point of the separate bundle for `paxlock exec`, see `.build/bundles.ts`. */
export { dispatch } from "../dispatch.ts";
