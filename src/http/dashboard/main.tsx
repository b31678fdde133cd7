/**
 * The dashboard's entry point: the header, and the choice of view. Keys and owners are untrusted, and are only ever
 * rendered as text.
 */
import { render, type VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { useDashboard, type Context } from "./context.ts";
import { continueAsDefault, currentLogin, expectsLogin, logOut } from "./credentials.ts";
import { brief, plural, ZONE } from "./model/format.ts";
import { isOpen } from "./model/problems.ts";
import { Card } from "./parts/card.tsx";
import { isDenied } from "./poll.ts";
import { href, useRoute } from "./route.ts";
import { AgentsPage } from "./views/agents.tsx";
import { ClusterPage } from "./views/cluster.tsx";
import { LockPage } from "./views/lock.tsx";
import { LocksPage } from "./views/locks.tsx";
import { LoginPage } from "./views/login.tsx";
import { OverviewPage } from "./views/overview.tsx";
import { PatternsPage } from "./views/patterns.tsx";
import { TenantsPage } from "./views/tenants.tsx";

const VIEWS = [
  { name: "", title: "Overview", Page: OverviewPage },
  { name: "locks", title: "Locks", Page: LocksPage },
  { name: "patterns", title: "Patterns", Page: PatternsPage },
  { name: "cluster", title: "Cluster", Page: ClusterPage },
  { name: "agents", title: "Agents", Page: AgentsPage },
  { name: "tenants", title: "Tenants", Page: TenantsPage },
] as const;

/** Each login gets a new dashboard, so that none of the previous user's data remains. */
function App(): VNode {
  const [logins, setLogins] = useState(0);
  return (
    <Dashboard
      key={logins}
      onLogin={() => {
        setLogins(logins + 1);
      }}
    />
  );
}

function Dashboard({ onLogin }: { readonly onLogin: () => void }): VNode {
  const route = useRoute();
  const context = useDashboard(route);
  const { me, cluster, tenant, isConfined } = context;
  const views = VIEWS.filter(({ name }) => !isConfined || !["cluster", "agents"].includes(name));
  const isLock = route.view === "lock";
  const view = views.find(({ name }) => name === (isLock ? "locks" : route.view)) ?? VIEWS[0];
  const Page = isLock ? LockPage : view.Page;
  const title = isLock ? brief(route.params["key"] ?? "") : view.title;
  const main = useRef<HTMLElement>(null);
  const isNavigation = useRef(false);
  useEffect(() => {
    document.title = `${title} · Paxlock`;
    // The link that was followed may be gone. Keyboard users continue at the top of the new view.
    if (isNavigation.current) main.current?.focus({ preventScroll: true });
    isNavigation.current = true;
    scrollTo(0, 0);
  }, [title]);

  const isAnonymous = currentLogin() === null;
  const [wantsLogin, setWantsLogin] = useState(() => isAnonymous && expectsLogin());
  if (wantsLogin || me.error?.status === 401) {
    const skip = (): void => {
      continueAsDefault();
      setWantsLogin(false);
    };
    const isDefaultOpen = isAnonymous && me.data !== undefined && me.error === null;
    return <LoginPage onDone={onLogin} onSkip={isDefaultOpen ? skip : undefined} />;
  }
  return (
    <>
      <header class="top">
        <span class="brand">
          Paxlock <span class="muted">{isConfined ? tenant : cluster.data?.cluster}</span>
        </span>
        <nav aria-label="Views">
          {views.map(({ name, title }) => (
            <a
              key={name}
              href={href(name, { tenant: isConfined ? "" : tenant })}
              aria-current={name === view.name ? "page" : undefined}
            >
              {title}
            </a>
          ))}
        </nav>
        {!isConfined && ["", "locks", "patterns"].includes(view.name) && (
          <TenantChoice context={context} view={view.name} />
        )}
        <Health context={context} />
        {isAnonymous ? (
          <button
            onClick={() => {
              setWantsLogin(true);
            }}
          >
            Log in
          </button>
        ) : (
          <button onClick={logOut}>Log out</button>
        )}
      </header>
      <main ref={main} tabIndex={-1}>
        {isAnonymous && !isConfined && (context.tenants.data ?? []).length > 0 && (
          <p class="note">
            You are not logged in, and see all tenants because the user <b>default</b> has no
            password.
          </p>
        )}
        {me.data === undefined ? (
          <Card title="Connecting" source={me} />
        ) : (
          <Page key={`${tenant} ${title}`} context={context} />
        )}
      </main>
      <footer class="muted">
        {me.data !== undefined && `User ${brief(me.data.user)} · `}
        {cluster.data !== undefined && `Served by node ${cluster.data.asked} · `}
        {context.isHistoryOff && "No history · "}
        Times in {ZONE}
      </footer>
    </>
  );
}

function TenantChoice({
  context: { tenants, tenant, params },
  view,
}: {
  readonly context: Context;
  readonly view: string;
}): VNode | null {
  const names = new Set([...(tenants.data ?? []).map(({ limits }) => limits.name), tenant]);
  names.delete("");
  if (names.size === 0) return null;
  return (
    <label class="tenant">
      Tenant
      <select
        value={tenant}
        onChange={({ currentTarget }) => {
          location.hash = href(view, { tenant: currentTarget.value, search: params["search"] });
        }}
      >
        <option value="">All</option>
        {[...names].map((name) => (
          <option key={name} value={name}>
            {name}
          </option>
        ))}
      </select>
    </label>
  );
}

function Health({ context }: { readonly context: Context }): VNode {
  const [tone, text] = healthOf(context);
  return (
    <span role="status" class="health">
      <a class={`badge ${tone}`} href={href("")}>
        {text}
      </a>
    </span>
  );
}

function healthOf({
  problems,
  checks,
  cluster,
  me,
}: Context): readonly [tone: string, text: string] {
  const wrong = problems.filter(isOpen);
  const [worst] = wrong;
  const isStale = checks.some((one) => one.isStale);
  if (me.error !== null)
    return ["critical", isDenied(me) ? "Not permitted" : "Node not responding"];
  if (worst !== undefined)
    return [worst.severity, `${plural(wrong.length, "problem")}${isStale ? " (stale)" : ""}`];
  if (isStale) return ["warning", "Stale"];
  if (checks.some(({ data }) => data === undefined)) return ["", "Connecting…"];
  // A user who cannot see the cluster cannot know that it is healthy.
  return cluster.data === undefined ? ["", "Connected"] : ["good", "Healthy"];
}

render(<App />, document.querySelector("#app") ?? document.body);
