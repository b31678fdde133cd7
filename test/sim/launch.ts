/** `npm run sim`: bundles the simulator and runs the bundle, which is faster than running its sources under tsx. */
import { pathToFileURL } from "node:url";
import { compile } from "../support/bundle.ts";

process.setSourceMapsEnabled(true);
await import(pathToFileURL(await compile("test/sim/main.ts")).href);
