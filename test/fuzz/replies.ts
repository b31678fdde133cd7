/** Checks the output of a node. */
import { assert } from "../../src/base/assert.ts";
import { Resp3Reader } from "../support/resp3-reader.ts";

/** A marker behind the output must be read as a reply of its own. */
export function assertWellFormed(output: string): void {
  const replies = new Resp3Reader().read(`${output}+marker\r\n`);
  assert(replies.at(-1)?.value === "marker", "the output consists of whole replies");
}
