/** Runs the search from a bundle, like a server. Under tsx, which names every closure, commands would take a third longer. */
import { pathToFileURL } from "node:url";
import { compile } from "../../test/support/bundle.ts";

await import(pathToFileURL(await compile("bench/scripts/main.ts")).href);
