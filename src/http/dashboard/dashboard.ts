/**
 * The dashboard: lock holders, waiters and cluster problems. Keys and owners are untrusted input, so they are
 * only ever inserted as text nodes.
 */

interface Client {
  readonly address: string;
  readonly clientName?: string;
  readonly user?: string;
}

interface Holder extends Client {
  readonly owner: string;
  readonly remainingMs: number;
  readonly sinceMs: number;
  readonly data: string;
}

interface LockName {
  readonly db: number;
  readonly key: string;
}

interface Lock extends LockName {
  readonly mode: string;
  readonly holders: readonly Holder[];
  readonly waiters: number;
}

interface Waiter extends Client {
  readonly owner: string;
  readonly waitedMs: number;
}

/** A lock that was asked for by its name. */
interface QueuedLock extends Lock {
  readonly queue: readonly Waiter[];
}

interface ClusterNode {
  readonly node: number;
  readonly address: string;
  readonly state: string;
  readonly version: string | null;
  readonly leads: readonly number[];
}

interface ClusterView {
  readonly cluster: string;
  readonly nodes: readonly ClusterNode[];
  readonly groups: readonly {
    readonly group: number;
    readonly members: readonly { readonly node: number }[];
  }[];
  readonly problems: readonly string[];
}

interface Activity {
  readonly commands: number;
  readonly keys: number;
  readonly waiters: number;
  readonly connections: number;
}

/** The usage of one tenant. */
interface TenantUsage {
  readonly rate: number;
  readonly locks: number;
  readonly waiters: number;
  readonly bytes: number;
}

const REFRESH_MS = 2_000;
/** A node that is frozen or cut off closes no connection: the page says after so long that it is out of date. */
const PATIENCE_MS = 10_000;
const LOCKS_SHOWN = 200;
/** Looking for locks takes at most one part in so many of the time. */
const PAUSE_FACTOR = 4;
/** Points of a curve: four minutes. */
const POINTS_MAX = 120;
/** Of a curve, in units of its own. */
const WIDTH = 120;
/** Waiters that are shown of one lock. */
const QUEUE_SHOWN = 20;

function find<T extends Element>(selector: string): T {
  const found = document.querySelector<T>(selector);
  if (found === null) throw new Error(`the page has no ${selector}`);
  return found;
}

const health = find("#health");
const match = find<HTMLInputElement>("#match");
const owner = find<HTMLInputElement>("#owner");
const tenant = find<HTMLSelectElement>("#tenant");
const queued = find<HTMLInputElement>("#queued");
const dialog = find<HTMLDialogElement>("#confirm");

/** The lock whose queue is shown, or null. */
let open: LockName | null = null;
/** The search whose locks are shown. */
let shownSearch = "";
/** Ended when a newer refresh begins. */
let refreshing = new AbortController();

/** The node has answered, and it was no. */
class Refused extends Error {
  override readonly name = "Refused";
}

async function ask<T>(path: string, body?: unknown): Promise<T> {
  // The address of the page may hold a password, and fetch refuses those.
  const answer = await fetch(new URL(path, location.origin + location.pathname), {
    ...(body === undefined ? { signal: refreshing.signal } : {}),
    ...(body === undefined
      ? {}
      : {
          method: "POST",
          headers: { "content-type": "application/json" },
          body: JSON.stringify(body),
        }),
  });
  const said = (await answer.json()) as T & { readonly detail?: string };
  if (!answer.ok) throw new Refused(said.detail ?? answer.statusText);
  return said;
}

/** The path of the list of locks, or of one lock, of the tenant that is chosen. */
function locksPath(below = "", query = new URLSearchParams()): string {
  if (tenant.value !== "") query.set("tenant", tenant.value);
  return `v1/locks${below}?${query.toString()}`;
}

function lockPath({ db, key }: LockName, below = ""): string {
  const query = new URLSearchParams(db === 0 ? {} : { db: String(db) });
  return locksPath(`/${encodeURIComponent(key)}${below}`, query);
}

function isSame(one: LockName | null, other: LockName | null): boolean {
  return one !== null && one.db === other?.db && one.key === other.key;
}

/** An element with text, or with children. */
function element(
  name: string,
  content: string | readonly Node[] = "",
  className = "",
): HTMLElement {
  const made = document.createElement(name);
  if (typeof content === "string") made.textContent = content;
  else made.append(...content);
  if (className !== "") made.className = className;
  return made;
}

function button(text: string, className: string, act: () => void): HTMLElement {
  const made = element("button", text, className);
  made.addEventListener("click", act);
  return made;
}

/** Invisible characters are written out, so that two names that differ look different. */
function visible(text: string): string {
  return text.replace(/[\p{C}\p{Zl}\p{Zp}]/gu, (character) =>
    character === "\n" ? "\\n" : `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`,
  );
}

const LONG = /^(.{60}).{20,}(.{20})$/su;

/** Keys have up to 64 KB, and owners more: of a long text the beginning and the end. */
function brief(text: string): string {
  const [, start, end] = LONG.exec(text) ?? [];
  return start === undefined ? visible(text) : `${visible(start)} … ${visible(end ?? "")}`;
}

/** A text of users with what follows it; a long one has a button that shows `whole`. */
function userText(
  text: string,
  more = "",
  whole: () => Promise<string> = async () => text,
): Node[] {
  const after = document.createTextNode(more);
  return [document.createTextNode(brief(text)), ...wholeButton(text, whole), after];
}

function wholeButton(text: string, whole: () => Promise<string>): Node[] {
  if (!LONG.test(text)) return [];
  const made = button("Show all", "all", () => {
    void whole().then((all) => {
      find<HTMLTextAreaElement>("#text").value = visible(all);
      find<HTMLDialogElement>("#whole").showModal();
    }, complain);
  });
  made.setAttribute("data-of", `all ${text}`);
  return [made];
}

function duration(ms: number): string {
  if (ms < 0) return "never";
  if (ms < 1_000) return `${ms} ms`;
  const seconds = Math.floor(ms / 1_000);
  if (seconds < 120) return `${seconds} s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 120) return `${minutes} min`;
  return `${Math.floor(minutes / 60)} h`;
}

// --- activity -----------------------------------------------------------------------------------

class Curve {
  readonly #value = element("b");
  readonly #line = document.createElementNS("http://www.w3.org/2000/svg", "polyline");
  readonly #points: number[] = [];

  constructor(title: string) {
    const drawing = document.createElementNS("http://www.w3.org/2000/svg", "svg");
    drawing.setAttribute("viewBox", `0 0 ${WIDTH} 30`);
    drawing.setAttribute("preserveAspectRatio", "none");
    drawing.setAttribute("aria-hidden", "true");
    drawing.append(this.#line);
    find("#tiles").append(element("div", [this.#value, element("span", title), drawing], "tile"));
  }

  add(value: number): void {
    this.#points.push(value);
    if (this.#points.length > POINTS_MAX) this.#points.shift();
    this.#value.textContent = Math.round(value).toLocaleString("en");
    const most = Math.max(1, ...this.#points);
    const step = WIDTH / Math.max(1, this.#points.length - 1);
    const places = this.#points.map(
      (point, index) => `${(index * step).toFixed(1)},${(29 - (28 * point) / most).toFixed(1)}`,
    );
    this.#line.setAttribute("points", places.join(" "));
  }
}

/** By title. */
const curves = new Map<string, Curve>();
let before: { readonly activity: Activity; readonly atMs: number } | null = null;

function plot(title: string, value: number): void {
  const curve = curves.get(title) ?? new Curve(title);
  curves.set(title, curve);
  curve.add(value);
}

async function showActivity(): Promise<void> {
  if (tenant.value !== "") {
    const usage = await ask<TenantUsage>(`v1/tenants/${encodeURIComponent(tenant.value)}`);
    plot("Keys and locks", usage.locks);
    plot("Waiting requests", usage.waiters);
    plot("Requests per second", usage.rate);
    plot("Memory used (bytes)", usage.bytes);
    return;
  }
  const activity = await ask<Activity>("v1/activity");
  const atMs = performance.now();
  const last = before ?? { activity, atMs: atMs - REFRESH_MS };
  const commands = Math.max(0, activity.commands - last.activity.commands);
  plot("Keys and locks", activity.keys);
  plot("Waiting requests", activity.waiters);
  plot("Commands/s (this node)", (commands * 1_000) / (atMs - last.atMs));
  plot("Clients (this node)", activity.connections);
  before = { activity, atMs };
}

/** Offers the tenants to users who may administer them. */
async function showTenants(): Promise<void> {
  const { tenants } = await ask<{ tenants: readonly { readonly name: string }[] }>(
    "v1/tenants",
  ).catch((thrown: unknown) => {
    if (thrown instanceof Refused) return { tenants: [] };
    throw thrown;
  });
  const names = ["", ...tenants.map(({ name }) => name)];
  find<HTMLElement>("#tenants").hidden = names.length === 1;
  // An open list stays as it is.
  if (names.join(" ") === [...tenant.options].map(({ value }) => value).join(" ")) return;
  const chosen = tenant.value;
  tenant.replaceChildren(...names.map((name) => new Option(name === "" ? "none" : name, name)));
  tenant.value = names.includes(chosen) ? chosen : "";
  if (tenant.value !== chosen) chooseTenant();
}

/** Nothing of another tenant stays in sight, where it could be broken by mistake. */
function chooseTenant(): void {
  open = null;
  before = null;
  curves.clear();
  find("#tiles").replaceChildren();
  find("#hottest").replaceChildren();
  showRows([], [], "");
  void refresh();
}

// --- the cluster ----------------------------------------------------------------------------------

async function showCluster(): Promise<void> {
  const { cluster, nodes, groups, problems } = await ask<ClusterView>("v1/cluster");
  const hostedBy = (id: number): number[] =>
    groups
      .filter(({ members }) => members.some(({ node }) => node === id))
      .map(({ group }) => group);
  find("#cluster").textContent = cluster;
  health.textContent = problems.length === 0 ? "Healthy" : "Needs attention";
  health.className = problems.length === 0 ? "good" : "bad";
  find("#problems").replaceChildren(...problems.map((text) => element("li", text)));
  find("#nodes tbody").replaceChildren(
    ...nodes.map(({ node, address, state, leads, version }) =>
      element("tr", [
        element("td", String(node)),
        element("td", address === "" ? "-" : address),
        element("td", state, state === "up" ? "good" : "bad"),
        element("td", leads.length === 0 ? "-" : leads.join(", ")),
        element("td", version ?? "-"),
        element("td", hostedBy(node).join(", ") || "-"),
      ]),
    ),
  );
}

// --- locks ----------------------------------------------------------------------------------------

/** Locks that are held for a moment each time are seldom in the list. */
async function showHottest(): Promise<void> {
  const query = tenant.value === "" ? "" : `?tenant=${encodeURIComponent(tenant.value)}`;
  const { locks } = await ask<{ locks: (LockName & { grants: number })[] }>(`v1/hottest${query}`);
  const names = locks
    .map(
      ({ db, key, grants }) => `${brief(key)}${db === 0 ? "" : ` in database ${db}`} (${grants}/s)`,
    )
    .join(", ");
  const line = find<HTMLElement>("#hottest");
  line.textContent = `Most acquired: ${names || "none in the last second"}`;
  line.title = names;
}

/** A lock of exactly this name, or null. */
async function lockNamed(name: LockName | null): Promise<QueuedLock | null> {
  if (name === null || name.key === "") return null;
  try {
    return { ...(await ask<QueuedLock>(lockPath(name))), db: name.db };
  } catch (thrown) {
    if (thrown instanceof Refused) return null;
    throw thrown;
  }
}

/** The lock of the name that is searched for comes first, and at once: it takes a while to look at all others. */
async function showLocks(): Promise<void> {
  const search = JSON.stringify([tenant.value, match.value, owner.value, queued.checked]);
  const isNew = search !== shownSearch;
  if (isNew) find("#locks").ariaBusy = "true";
  const isByName = owner.value === "" && !queued.checked;
  const named = isByName ? await lockNamed({ db: 0, key: match.value }) : null;
  if (isNew && named !== null) {
    open = named;
    showRows([named], named.queue, "Searching for more…");
  }
  const wanted = new URLSearchParams({ sort: "waiters", count: String(LOCKS_SHOWN + 1) });
  const isPattern = /[*?[]/.test(match.value);
  if (isPattern) wanted.set("match", match.value);
  else if (match.value !== "") wanted.set("match", `*${match.value.replaceAll("\\", "\\\\")}*`);
  if (owner.value !== "") wanted.set("owner", owner.value);
  if (queued.checked) wanted.set("state", "queued");
  const { locks } = await ask<{ locks: Lock[] }>(locksPath("", wanted));
  const others = locks.slice(0, LOCKS_SHOWN).filter((lock) => !isSame(lock, named));
  const shown = named === null ? others : [named, ...others];
  const opened = isSame(named, open) ? named : await lockNamed(open);
  const none = shown.length === 0 ? "No locks found." : "";
  showRows(
    shown,
    opened?.queue ?? [],
    locks.length > LOCKS_SHOWN ? "More locks match. Narrow the search to see them." : none,
  );
  shownSearch = search;
}

/** `queue` is that of the open lock. */
function showRows(locks: readonly Lock[], queue: readonly Waiter[], more: string): void {
  const rows = locks.map((lock) => row(lock, isSame(lock, open) ? queue : null));
  const body = find("#locks tbody");
  // Replacing a button between press and release would lose the click. The next refresh updates the rows.
  if (body.querySelector("button:active") !== null) return;
  if (body.contains(document.activeElement)) {
    const focused = document.activeElement?.getAttribute("data-of") ?? "";
    body.replaceChildren(...rows);
    body.querySelector<HTMLElement>(`[data-of="${CSS.escape(focused)}"]`)?.focus();
  } else {
    body.replaceChildren(...rows);
  }
  find("#more").textContent = more;
  find("#locks").ariaBusy = "false";
}

function row(lock: Lock, queue: readonly Waiter[] | null): HTMLElement {
  const { db, key, holders, waiters, mode } = lock;
  const notes = [db === 0 ? "" : `database ${db}`, mode === "exclusive" ? "" : mode];
  const [first] = holders;
  const name = button(brief(key), "link", () => {
    open = isSame(lock, open) ? null : lock;
    void refresh();
  });
  name.setAttribute("data-of", `name ${db} ${key}`);
  name.setAttribute("aria-expanded", String(queue !== null));
  const waiting = [document.createTextNode(waiters === 0 ? "-" : String(waiters))];
  const shown = (queue ?? []).slice(0, QUEUE_SHOWN);
  const list = element(
    "ol",
    shown.map((waiter) =>
      element(
        "li",
        userText(waiter.owner, `, ${duration(waiter.waitedMs)}, from ${clientText(waiter) || "?"}`),
      ),
    ),
  );
  const held = holders
    .slice(0, QUEUE_SHOWN)
    .map((holder) => element("div", describe(lock, holder)));
  if (holders.length > QUEUE_SHOWN) {
    held.push(element("div", `and ${holders.length - QUEUE_SHOWN} more`));
  }
  const actions = (["revoke", "break"] as const).map((verb) => {
    const made = button(
      verb === "break" ? "Break" : "Revoke",
      verb === "break" ? "danger" : "",
      () => {
        void intervene(verb, lock);
      },
    );
    made.setAttribute("data-of", `${verb} ${db} ${key}`);
    return made;
  });
  return element("tr", [
    element(
      "td",
      [
        name,
        ...wholeButton(key, async () => key),
        element("div", notes.filter((note) => note !== "").join(", ")),
      ],
      "name",
    ),
    element("td", first === undefined ? "nobody" : held, "name"),
    element("td", first === undefined ? "-" : duration(first.sinceMs)),
    element("td", first === undefined ? "-" : duration(first.remainingMs)),
    element("td", shown.length === 0 ? waiting : [...waiting, list]),
    element("td", first === undefined ? "" : actions, "actions"),
  ]);
}

function clientText({ address, clientName = "", user = "" }: Client): string {
  const names = [clientName, user === "" || user === "default" ? "" : `user ${user}`].filter(
    (name) => name !== "",
  );
  return names.length === 0 ? address : `${address} (${names.join(", ")})`;
}

function describe(of: LockName, held: Holder): Node[] {
  const { owner: name, address, data } = held;
  // The list has the beginning of a very long owner.
  const whole = async (): Promise<string> => {
    const lock = await lockNamed(of);
    return lock?.holders.find((holder) => holder.owner.startsWith(name))?.owner ?? name;
  };
  const from = address === "" ? "" : `, from ${clientText(held)}`;
  if (data === "") return userText(name, from, whole);
  return [...userText(name, `${from}, `, whole), ...userText(data)];
}

/** Asks before a lock is taken away, or its holder is asked for it. */
async function intervene(verb: "revoke" | "break", lock: LockName): Promise<void> {
  const { db, key } = lock;
  const isBreak = verb === "break";
  const inDb = db === 0 ? "" : ` in database ${db}`;
  const of = tenant.value === "" ? inDb : ` of tenant ${tenant.value}`;
  find("#question").textContent = `${isBreak ? "Break" : "Revoke"} ${brief(key)}${of}?`;
  find("#consequence").textContent = isBreak
    ? "The holder loses the lock immediately, and the next waiter gets it. The old holder may still be running: only resources that check fencing tokens are protected from it."
    : "Holders that listen for revocations are asked to release the lock. They keep it until they release it or their lease expires.";
  find("#do").textContent = isBreak ? "Break lock" : "Revoke lock";
  find<HTMLInputElement>("#reason").value = "";
  dialog.returnValue = "no";
  dialog.showModal();
  await new Promise((resolve) => {
    dialog.addEventListener("close", resolve, { once: true });
  });
  if (dialog.returnValue !== "yes") return;
  const reason = find<HTMLInputElement>("#reason").value;
  try {
    await ask(lockPath(lock, `/${verb}`), reason === "" ? {} : { reason });
  } catch (thrown) {
    // The line of health would be written over by the next refresh.
    find("#failure").textContent =
      thrown instanceof Refused ? thrown.message : "This node is not responding.";
    find<HTMLDialogElement>("#failed").showModal();
  }
  await refresh();
}

// --- again and again ------------------------------------------------------------------------------

function complain(thrown: unknown): void {
  health.textContent = thrown instanceof TypeError ? "This node is not responding" : String(thrown);
  health.className = "bad";
}

let timer = 0;

/** Looks at everything anew. A look that is under way ends: its search may be an old one. */
async function refresh(): Promise<void> {
  refreshing.abort();
  refreshing = new AbortController();
  const { signal } = refreshing;
  clearTimeout(timer);
  timer = setTimeout(complain, PATIENCE_MS, "Waiting for this node; the page is out of date");
  const beganMs = performance.now();
  let pauseMs = REFRESH_MS;
  const locks = showLocks().finally(() => {
    pauseMs = Math.max(REFRESH_MS, PAUSE_FACTOR * (performance.now() - beganMs));
  });
  // It takes a second, and fails only where the list does.
  showHottest().catch(() => undefined);
  const done = await Promise.allSettled([showCluster(), showTenants(), showActivity(), locks]);
  if (signal.aborted) return;
  clearTimeout(timer);
  const failed = done.find((each) => each.status === "rejected");
  if (failed !== undefined) complain(failed.reason);
  refreshAfter(pauseMs);
}

function refreshAfter(ms: number): void {
  timer = setTimeout(() => {
    if (document.hidden || document.querySelector("dialog[open]") !== null)
      refreshAfter(REFRESH_MS);
    else void refresh();
  }, ms);
}

tenant.addEventListener("change", chooseTenant);
find("#search").addEventListener("submit", (event) => {
  event.preventDefault();
});
find("#search").addEventListener("input", () => {
  void refresh();
});
void refresh();
