/** A titled section that shows polled data, and says when the data is loading, missing or stale. */
import type { ComponentChildren, VNode } from "preact";
import { clock, sentence } from "../model/format.ts";
import { isDenied, type Polled } from "../poll.ts";

interface Props<T> {
  readonly title: string;
  readonly source: Polled<T>;
  /** Shown next to the title. */
  readonly aside?: ComponentChildren;
  /** Shown even without data. */
  readonly controls?: ComponentChildren;
  /** Shown until the first result or error arrives. */
  readonly loading?: ComponentChildren;
  readonly children?: (data: T) => ComponentChildren;
}

export function Card<T>({ title, source, aside, controls, loading, children }: Props<T>): VNode {
  const { data, error, isStale } = source;
  return (
    <section class="card" aria-label={title} aria-busy={data === undefined && error === null}>
      <header>
        <h2>{title}</h2>
        {aside}
      </header>
      {controls}
      {data === undefined ? (
        error === null ? (
          (loading ?? <p class="empty">{isStale ? "Waiting for a response…" : "Loading…"}</p>)
        ) : (
          <Failure source={source} />
        )
      ) : (
        <>
          <Staleness source={source} />
          <div class={isStale ? "stale" : ""}>{children?.(data)}</div>
        </>
      )}
    </section>
  );
}

export function Staleness({ source }: { readonly source: Polled<unknown> }): VNode | null {
  if (!source.isStale) return null;
  const since = source.data === undefined ? "" : `Last updated at ${clock(source.updatedMs)}. `;
  return (
    <p class="note warning">
      <b>Stale.</b> {since}
      {sentence(source.error?.message ?? "waiting for a response")}.
    </p>
  );
}

function Failure({ source }: { readonly source: Polled<unknown> }): VNode {
  const { code = "", message = "" } = source.error ?? {};
  const isExpected = code === "NOHISTORY" || isDenied(source);
  const heading =
    code === "NOHISTORY" ? "No history." : isDenied(source) ? "Not permitted." : "Unavailable.";
  return (
    <p class={isExpected ? "note" : "note warning"}>
      <b>{heading}</b> {sentence(message)}.
    </p>
  );
}
