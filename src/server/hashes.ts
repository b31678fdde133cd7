/** The {@link Hashes} port, implemented with `node:crypto`. */
import { createHash } from "node:crypto";
import type { Hashes } from "../base/ports.ts";

export const HASHES: Hashes = {
  sha1: (bytes) => createHash("sha1").update(bytes, "latin1").digest("hex"),
  sha256: (bytes) => createHash("sha256").update(bytes, "latin1").digest("hex"),
};
