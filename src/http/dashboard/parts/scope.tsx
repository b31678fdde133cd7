/** Says which keys and namespaces a list of locks leaves out. */
import type { VNode } from "preact";
import type { Context } from "../context.ts";
import { brief } from "../model/format.ts";
import { href } from "../route.ts";

interface Props {
  readonly context: Context;
  readonly view: string;
}

export function ScopeNote({ context, view }: Props): VNode {
  const keys = context.me.data?.readableKeys ?? ["*"];
  return (
    <>
      {!keys.includes("*") && (
        <p class="muted">
          This user may see only the keys <bdi class="text">{brief(keys.join(" "))}</bdi>.
        </p>
      )}
      <Namespaces context={context} view={view} />
    </>
  );
}

function Namespaces({ context: { me, isConfined, tenant, params }, view }: Props): VNode | null {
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
