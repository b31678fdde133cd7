/** Returns null if the browser blocks storage, as it does with cookies disabled. A reload then forgets what was stored. */
export function ifPermitted<T>(useStorage: () => T): T | null {
  try {
    return useStorage();
  } catch {
    return null;
  }
}
