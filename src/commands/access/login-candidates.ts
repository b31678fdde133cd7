/**
 * Determines which users a login may mean. A library without a user name sends `AUTH password`, or names the default
 * user. Through an application's agent, that login may also mean the application. Only a password selects the user.
 */
import type { ServerPort } from "../server-port.ts";
import type { Session } from "../session.ts";
import type { User } from "./acl-user.ts";
import { DEFAULT_USER, needsLogin } from "./acl-user.ts";

export interface Candidate {
  readonly name: string;
  /** True if the login may also mean another user. */
  readonly isImplied: boolean;
}

/** Returns the application's user, or null if a login without a user name means only the default user. */
export function applicationOf(session: Session, server: ServerPort): string | null {
  const application = session.application?.() ?? null;
  if (application === null || application.user === DEFAULT_USER) return null;
  // An open default user accepts any password. Clients that use it must not move to a tenant unless the operator asks.
  const applies = application.isDeclared || needsLogin({ authenticated: false }, server);
  return applies ? application.user : null;
}

/** Returns one or two users, in the order in which they are tried. */
export function candidatesOf(name: string, session: Session, server: ServerPort): Candidate[] {
  const application = name === DEFAULT_USER ? applicationOf(session, server) : null;
  if (application === null) return [{ name, isImplied: false }];
  // The default user comes first, so that its password means the same with and without an agent.
  return [DEFAULT_USER, application].map((each) => ({ name: each, isImplied: true }));
}

/** An implied user without a password accepts none, because it would also take the clients of the other candidate. */
export function accepts(
  { isImplied }: Candidate,
  user: User,
  password: string,
  server: ServerPort,
): boolean {
  return user.accepts(password, server) && (!isImplied || user.needsPassword(server));
}
