/**
 * The login of this page. It is kept only in memory, so a reload asks for the password again. Browsers write every kind
 * of storage to disk, including `sessionStorage`.
 */
import { ifPermitted } from "./storage.ts";

/** The Authorization header, or null before a login. */
let login: string | null = null;

// The page of 0.15 stores its password here when it is reloaded.
ifPermitted(() => sessionStorage.removeItem("login"));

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

addEventListener("pagehide", () => {
  login = null;
});

// The Back button can show a page again without loading it.
addEventListener("pageshow", ({ persisted }) => {
  if (persisted) location.reload();
});
