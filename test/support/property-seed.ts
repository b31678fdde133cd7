/**
 * Sets a default seed for property tests, so that results depend only on the commit. `PROPERTY_SEED`
 * overrides it with a number or `random`.
 */
import fc from "fast-check";

const given = process.env["PROPERTY_SEED"] ?? "1";
if (given !== "random") fc.configureGlobal({ seed: Number(given) });
