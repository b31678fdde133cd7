/** The conditions that a checkout must meet before it is released. */

export interface Candidate {
  readonly version: string;
  readonly lockfileVersion: string;
  readonly changelog: string;
  /** The versions of earlier releases, and those that have a tag. */
  readonly released: readonly string[];
  readonly uncommitted: readonly string[];
  readonly isShallow: boolean;
  /** A message for each program that is not installed. */
  readonly missingPrograms: readonly string[];
}

export function releaseProblems(candidate: Candidate): string[] {
  const { version, lockfileVersion, changelog, released, uncommitted, isShallow } = candidate;
  const [heading, ...notes] = (changelog.split(/^## /m)[1] ?? "").trim().split(/\r?\n/);
  const later = released.find((one) => one.localeCompare(version, "en", { numeric: true }) >= 0);
  return [
    !/^\d+\.\d+\.\d+$/.test(version) && `version ${version} is not of the form 1.2.3`,
    later !== undefined && `version ${later} is already released; raise the version`,
    lockfileVersion !== version &&
      `package-lock.json has version ${lockfileVersion}; run npm install`,
    (heading !== version || notes.length === 0) &&
      `docs/changelog.md must begin with the notes of ${version}`,
    uncommitted.length > 0 && `commit or remove these changes: ${uncommitted.join(", ")}`,
    isShallow && "the upgrade tests need the full history; run git fetch --unshallow",
    ...candidate.missingPrograms,
  ].filter((problem) => problem !== false);
}
