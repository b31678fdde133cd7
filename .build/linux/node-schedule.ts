/** The release schedule of Node.js. */

/** Returns the last day of a version's maintenance, as `YYYY-MM-DD`. */
export function endOfLife(version: string): string {
  const major = Number(version.split(".")[0]);
  // From version 26 on, there is one major version a year, and each has long-term support.
  if (major >= 26) return `${2003 + major}-04-30`;
  return major % 2 === 0 ? `${2016 + major / 2}-04-30` : `${2013 + (major + 1) / 2}-06-01`;
}

export function maintenanceWarning(version: string, today: Date): string | null {
  const end = endOfLife(version);
  if (today.toISOString().slice(0, 10) <= end) return null;
  return `Node.js ${version} has had no security fixes since ${end}; pass a maintained release as --runtime`;
}
