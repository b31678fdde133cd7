/** The current view and its settings. They are stored in the URL's fragment, so every view can be shared as a link. */
import { useEffect, useState } from "preact/hooks";
import { queryString, type Query } from "./api.ts";
import type { LockName } from "./model/responses.ts";

export interface Route {
  readonly view: string;
  readonly params: Readonly<Record<string, string | undefined>>;
}

function current(): Route {
  const [, view = "", query = ""] = /^#\/([a-z]*)\??(.*)$/s.exec(location.hash) ?? [];
  return { view, params: Object.fromEntries(new URLSearchParams(query)) };
}

export function useRoute(): Route {
  const [route, setRoute] = useState(current);
  useEffect(() => {
    const update = (): void => {
      setRoute(current());
    };
    addEventListener("hashchange", update);
    update();
    return () => {
      removeEventListener("hashchange", update);
    };
  }, []);
  return route;
}

export function href(view: string, params: Query = {}): string {
  const query = queryString(params);
  return `#/${view}${query === "" ? "" : `?${query}`}`;
}

export function lockHref({ tenant, db, key }: LockName, more: Query = {}): string {
  return href("lock", { key, db: db === 0 ? undefined : db, tenant, ...more });
}

/** Changes some settings of the current view. With `replace`, the Back button skips the old settings. */
export function changeParams(changes: Query, how: "push" | "replace" = "push"): void {
  const { view, params } = current();
  const target = href(view, { ...params, ...changes });
  if (how === "push") location.hash = target;
  else location.replace(target);
}
