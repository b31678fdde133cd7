/**
 * The login of this page. It is kept only in memory, so a reload asks for the password again. Browsers write every kind
 * of storage to disk, including `sessionStorage`.
 */
import { ifPermitted } from "./storage.ts";

/** The Authorization header, or null before a login. */
let login: string | null = null;

/** A storage item that marks a tab in which a user has logged in. */
const HAD_LOGIN = "had-login";

// The page of 0.15 stores its password here when it is reloaded.
ifPermitted(() => sessionStorage.removeItem("login"));

export function currentLogin(): string | null {
  return login;
}

export function setLogin(authorization: string): void {
  login = authorization;
  ifPermitted(() => sessionStorage.setItem(HAD_LOGIN, ""));
}

/** True after a logout or a reload, which must not lead to the data of the user `default` without a question. */
export function expectsLogin(): boolean {
  return ifPermitted(() => sessionStorage.getItem(HAD_LOGIN) !== null) ?? true;
}

export function continueAsDefault(): void {
  ifPermitted(() => sessionStorage.removeItem(HAD_LOGIN));
}

/** Reloads the page, which discards all data that the user has seen. */
export function logOut(): void {
  login = null;
  ifPermitted(() => {
    sessionStorage.clear();
    sessionStorage.setItem(HAD_LOGIN, "");
  });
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
