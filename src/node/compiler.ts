/** Configures V8's optimising compiler. */
import { setFlagsFromString } from "node:v8";

/** A request passes through hundreds of small functions. V8's default limits stop inlining them too early. */
export function tuneCompiler(): void {
  setFlagsFromString("--max-inlined-bytecode-size-cumulative=3000");
  setFlagsFromString("--max-inlined-bytecode-size-absolute=9000");
}
