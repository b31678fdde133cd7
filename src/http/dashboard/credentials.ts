/**
 * The login of this tab. It is kept in memory, and in the tab's storage only while the page reloads. Browsers restore
 * that storage when a closed tab is reopened, so a stored login expires after a few seconds.
 */
import { ifPermitted } from "./storage.ts";

const KEY = "login";
const RELOAD_MS = 10_000;

/** The Authorization header, or null before a login. */
let login: string | null = takeStored();

export function currentLogin(): string | null {
  return login;
}

export function setLogin(authorization: string): void {
  login = authorization;
}

/** Reloads the page, which discards all data that the user has seen. */
export function logOut(): void {
  login = null;
  ifPermitted(() => sessionStorage.clear());
  history.replaceState(null, "", location.origin + location.pathname);
  location.reload();
}

export function basicAuthorization(user: string, password: string): string {
  return `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)))}`;
}

function takeStored(): string | null {
  return ifPermitted(() => {
    const [leftMs, stored] = JSON.parse(sessionStorage.getItem(KEY) ?? "[0]") as [number, string];
    sessionStorage.removeItem(KEY);
    return Math.abs(Date.now() - leftMs) < RELOAD_MS ? stored : null;
  });
}

addEventListener("pagehide", () => {
  if (login !== null)
    ifPermitted(() => sessionStorage.setItem(KEY, JSON.stringify([Date.now(), login])));
  login = null;
});

// The Back button can show a page again without loading it.
addEventListener("pageshow", ({ persisted }) => {
  if (persisted) location.reload();
});
