/** Says which namespaces a list of locks leaves out. */
import type { VNode } from "preact";
import type { Context } from "../context.ts";
import { href } from "../route.ts";

export function ScopeNote({
  context: { me, isConfined, tenant, params },
  view,
}: {
  readonly context: Context;
  readonly view: string;
}): VNode | null {
  if (isConfined) return null;
  const { db = "" } = params;
  if (tenant === "" && db === "") {
    return me.data?.seesAllTenants === true ? null : (
      <p class="muted">This user may not list the locks of all tenants.</p>
    );
  }
  return (
    <p class="muted">
      Only {tenant === "" ? `database ${db}` : `tenant ${tenant}`} is shown.{" "}
      <a href={href(view, { ...params, tenant: "", db: "", cursor: "", page: "" })}>
        Show all databases and tenants
      </a>
    </p>
  );
}
