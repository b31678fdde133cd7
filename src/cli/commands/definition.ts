/** The form of a command's definition, which the dispatcher, the option parser and the help read. */

export interface CommandOption {
  readonly name: string;
  /** The name of the value in the help text. Omit it for a flag that takes no value. */
  readonly placeholder?: string;
  readonly meaning: string;
  /** The default, as the help text describes it. */
  readonly default?: string;
  /** Another name for an option that takes a value. */
  readonly alias?: string;
  /** True if the option may be repeated. The values are joined with commas. */
  readonly repeats?: boolean;
}

export interface CommandSummary {
  /** The full name, such as `log dump`. Its first word is the topic for `paxlock help`. */
  readonly name: string;
  /** The line in `paxlock --help`. */
  readonly summary: string;
  readonly needsPosix?: true;
  /** Set for a command that most users never need. The help lists these last. */
  readonly isAdvanced?: true;
}

export interface Command extends CommandSummary {
  /** The first line, the usage and the text of `paxlock help NAME`. */
  readonly does: string;
  readonly usage: string;
  readonly paragraphs: readonly string[];
  readonly options: readonly CommandOption[];
  /** Set for a command that does not accept the options of `serve`, because it contacts no node. */
  readonly rejectsServeOptions?: true;
  /** The names of the required positional arguments, such as `KEY`. */
  readonly operands?: readonly string[];
  /** True if the positional arguments may be omitted. */
  readonly hasOptionalOperands?: true;
  /** True if the last positional argument may be repeated. */
  readonly repeatsOperand?: true;
  /** True if a command line to run follows. It must come after `--` if it has options of its own. */
  readonly takesCommand?: boolean;
}
