/** What this node knows about the agent at the other end of one link. It is forgotten when the link closes. */
import type { ListedAgent } from "../../admin/agents.ts";
import type { Login, ReportFrame } from "../../agent/frames.ts";
import type { SelfReport } from "../../agent/self-report.ts";
import { printable, REPORT_TEXT_MAX } from "../../agent/self-report.ts";
import type { Millis } from "../../base/ids.ts";
import { findUser, needsLogin } from "../../commands/access/acl-user.ts";
import { WRONG_PASS } from "../../commands/error-replies.ts";
import type { ServerPort } from "../../commands/server-port.ts";
import { HASHES } from "../hashes.ts";

/** A refused login counts for this long, unless a later one succeeds or the agent reports another. */
const REFUSAL_MS: Millis = 60_000;

export type UserDirectory = Pick<ServerPort, "user" | "password">;

/** A reported login. The password may be very long, and the link need not have logged in, so only its hash is kept. */
interface ReportedLogin {
  readonly user: string;
  readonly hash: string;
  /** The name to list if the login is invalid. */
  readonly refusedName: string;
}

export class LinkedAgent {
  /** From the latest report, also if the agent now reports to another node. */
  id: string | null = null;
  /** True if the link should not end or fall silent before the agent has withdrawn its report. */
  owesGoodbye = false;
  #reported: {
    readonly report: SelfReport;
    readonly login: ReportedLogin | null;
    readonly clientLogins: readonly ReportedLogin[];
    readonly atMs: Millis;
  } | null = null;
  /** The latest login of a stream. `error` is set if it was the agent's own, and was refused. */
  #attempt: { readonly user: string; readonly error: string | null; readonly atMs: Millis } | null =
    null;
  /** The verdict on the reported login, and what it depends on. It saves hashing every password for every status. */
  #verdict: { readonly inputs: readonly unknown[]; readonly isValid: boolean } | null = null;

  /** The memory for the parts of the report that have no small limit. */
  get memoryBytes(): number {
    const { login, clientLogins = [] } = this.#reported ?? {};
    return clientLogins.reduce((sum, { user }) => sum + user.length, login?.user.length ?? 0);
  }

  /** `frame` is null if the agent now reports to another node. */
  reported(frame: ReportFrame | null, atMs: Millis): void {
    const before = this.#reported?.login ?? null;
    const sent = frame?.login ?? null;
    const login = sent && hashed(sent);
    const clientLogins = frame?.clientLogins?.map(hashed) ?? [];
    if (before !== null && before.hash !== login?.hash) this.#attempt = null;
    this.#reported = frame && { report: frame.report, login, clientLogins, atMs };
    this.#verdict = null;
    this.id = frame?.report.id ?? this.id;
    this.owesGoodbye = frame?.saysGoodbye === true;
  }

  loggedIn(user: string, atMs: Millis): void {
    this.#attempt = { user, error: null, atMs };
  }

  refused(login: Login, error: string, atMs: Millis): void {
    this.#attempt = {
      user: nameOfRefused(login),
      error: printable(error, REPORT_TEXT_MAX.problem),
      atMs,
    };
  }

  /** Returns null if this is not the link by which the agent is listed. */
  listing(address: string, nowMs: Millis, users: UserDirectory): ListedAgent | null {
    if (this.#attempt?.error && nowMs - this.#attempt.atMs > REFUSAL_MS) this.#attempt = null;
    const [reported, attempt] = [this.#reported, this.#attempt];
    if (reported === null) return null;
    const about = aged(reported.report, nowMs - reported.atMs);
    const failed = (user: string, problem: string, problemAgeMs: Millis): ListedAgent => ({
      ...about,
      address,
      user,
      login: "failed",
      problem,
      problemAgeMs,
    });
    if (attempt?.error) return failed(attempt.user, attempt.error, nowMs - attempt.atMs);
    const { login } = reported;
    // Open connections keep working with a revoked password, but the next switch would close them.
    if (login !== null && !this.#isValid(login, users))
      return failed(login.refusedName, WRONG_PASS.text, 0);
    const clientLogins = reported.clientLogins
      .map((each) => ({ user: printable(each.user), passwordIndex: passwordIndexOf(each, users) }))
      .filter(({ passwordIndex }) => passwordIndex >= 0);
    const user = login?.user ?? attempt?.user ?? clientLogins[0]?.user;
    const isAnonymous = user === undefined && needsLogin({ authenticated: false }, users);
    const passwordIndex = login === null ? -1 : passwordIndexOf(login, users);
    return {
      ...about,
      address,
      user: printable(user ?? ""),
      login: isAnonymous ? "none" : "ok",
      ...(passwordIndex >= 0 && { passwordIndex }),
      ...(clientLogins.length > 0 && { clientLogins }),
    };
  }

  /** The agent never learns the result, so a report cannot be used to guess passwords. */
  #isValid(login: ReportedLogin, users: UserDirectory): boolean {
    const user = findUser(login.user, users);
    const inputs = [user, users.password()];
    if (this.#verdict?.inputs.every((input, index) => input === inputs[index]) !== true) {
      const isValid = user?.acceptsHash(login.hash, { ...users, sha256: HASHES.sha256 }) === true;
      this.#verdict = { inputs, isValid };
    }
    return this.#verdict.isValid;
  }
}

function hashed(login: Login): ReportedLogin {
  return {
    user: login.user,
    hash: HASHES.sha256(login.password),
    refusedName: nameOfRefused(login),
  };
}

function passwordIndexOf({ user, hash }: ReportedLogin, users: UserDirectory): number {
  return (
    findUser(user, users)
      ?.passwords({ ...users, sha256: HASHES.sha256 })
      .indexOf(`#${hash}`) ?? -1
  );
}

/** Without a password, the name may be a misplaced password. */
function nameOfRefused({ user, password }: Login): string {
  return password === "" ? "(redacted)" : printable(user);
}

function aged(report: SelfReport, ms: Millis): SelfReport {
  return report.problem === "" ? report : { ...report, problemAgeMs: report.problemAgeMs + ms };
}
