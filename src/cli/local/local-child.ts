/**
 * Lets a node recognise that `paxlock local` has started it. An option would also let a real cluster skip the token
 * floor. The variable names the parent process, so a copy of it has no effect elsewhere.
 */
const PARENT = "LOCAL_PAXLOCK_PID";

export function localChildEnvironment(): NodeJS.ProcessEnv {
  return { ...process.env, [PARENT]: String(process.pid) };
}

export function isLocalChild(): boolean {
  return process.env[PARENT] === String(process.ppid);
}
