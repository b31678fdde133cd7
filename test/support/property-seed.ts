/**
 * Gives a seed to each property that names none, so that a commit passes or fails by what it is. `PROPERTY_SEED` is
 * another one, or `random`.
 */
import fc from "fast-check";

const given = process.env["PROPERTY_SEED"] ?? "1";
if (given !== "random") fc.configureGlobal({ seed: Number(given) });
