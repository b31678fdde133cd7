/** `paxlock history check`: tests a PostgreSQL URL as a node would use it. */
import { parseHistoryTarget, POSTGRES_SYNTAX } from "../../config/history-targets.ts";
import { checkDatabase, type Finding } from "../../history/postgres/check.ts";
import { causeOf, withoutSecrets } from "../../history/sinks.ts";
import { EXIT, UsageError } from "../output/complain.ts";

const READ_ONLY = "--read-only";

/** No error repeats an argument, because the shell may have split a password at a space. */
export async function checkHistory(argv: readonly string[]): Promise<void> {
  const [url = "", ...others] = argv.filter((argument) => argument !== READ_ONLY);
  if (others.length > 0 || !/^postgres(?:ql)?:\S*$/i.test(url)) {
    throw new UsageError(
      `history check takes ${POSTGRES_SYNTAX} without spaces, and optionally ${READ_ONLY}`,
    );
  }
  const target = parseHistoryTarget(url, process.cwd());
  if (typeof target === "string") throw new UsageError(`the argument ${target}`);
  const report = ({ level, text }: Finding): void => {
    process.stdout.write(`${level.padEnd(9)}${text.replace(/\p{Cc}+/gu, " ")}\n`);
    if (level === "error") process.exitCode = EXIT.failed;
  };
  try {
    const access = argv.includes(READ_ONLY) ? "read" : "write";
    for await (const finding of checkDatabase(target.location, access)) report(finding);
  } catch (thrown) {
    report({ level: "error", text: withoutSecrets(causeOf(thrown), target) });
  }
}
