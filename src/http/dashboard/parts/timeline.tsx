/** Draws the holders and waiters of a lock over time. Dragging zooms in, and the arrow keys step through the bars. */
import type { CSSProperties, VNode } from "preact";
import { useState } from "preact/hooks";
import { brief } from "../model/format.ts";
import { ticksOf, type Item, type Period, type Timeline } from "../model/timeline.ts";

const LEGEND = [
  ["bar hold", "Held"],
  ["bar wait", "Waiting"],
  ["mark expired", "Expired or session lost"],
  ["mark broken", "Broken"],
  ["mark revoked", "Revoked"],
  ["mark denied", "Not granted"],
] as const;

/** A shorter drag, as a share of the width, is a click. */
const DRAG_MIN = 0.01;

export function TimelineChart({
  timeline,
  zoom,
}: {
  readonly timeline: Timeline;
  readonly zoom: (period: Period) => void;
}): VNode {
  const { fromMs, toMs, lanes, items, blanks } = timeline;
  const [selected, select] = useState("");
  const [drag, setDrag] = useState<Period | null>(null);
  const lengthMs = Math.max(1, toMs - fromMs);
  const percent = (ms: number): number => 100 * Math.min(1, Math.max(0, (ms - fromMs) / lengthMs));
  const span = (period: Period): CSSProperties => {
    const [one, other] = [percent(period.fromMs), percent(period.toMs)];
    return { left: `${Math.min(one, other)}%`, width: `${Math.abs(other - one)}%` };
  };
  const timeAt = (event: PointerEvent): number => {
    const { left, width } = (event.currentTarget as HTMLElement).getBoundingClientRect();
    return Math.round(fromMs + lengthMs * Math.min(1, Math.max(0, (event.clientX - left) / width)));
  };
  const endDrag = (): void => {
    setDrag(null);
    if (drag === null || Math.abs(drag.toMs - drag.fromMs) < Math.max(1, DRAG_MIN * lengthMs))
      return;
    zoom({ fromMs: Math.min(drag.fromMs, drag.toMs), toMs: Math.max(drag.fromMs, drag.toMs) });
  };
  const index = items.findIndex(({ id }) => id === selected);
  const step = (event: KeyboardEvent): void => {
    const last = items.length - 1;
    const target = {
      ArrowRight: Math.min(last, index + 1),
      ArrowLeft: index < 0 ? last : Math.max(0, index - 1),
      Home: 0,
      End: last,
    }[event.key];
    if (target === undefined || event.altKey || event.metaKey) return;
    event.preventDefault();
    select(items[target]?.id ?? "");
  };
  const draw = (item: Item): VNode => (
    <div
      key={item.id}
      class={item.id === selected ? "item selected" : "item"}
      onPointerEnter={() => {
        select(item.id);
      }}
    >
      {item.bar !== null && (
        <div class={`bar ${item.bar}`} style={span(item)}>
          {item.token !== null && <span>{item.token}</span>}
        </div>
      )}
      {item.mark !== null && (
        <div class={`mark ${item.mark}`} style={{ left: `${percent(item.toMs)}%` }} />
      )}
    </div>
  );
  const ticks = ticksOf(timeline, innerWidth < 720 ? 3 : 9);

  return (
    <>
      <div class="timeline">
        <div class="labels">
          {lanes.map(({ title, subtitle }) => (
            <div key={`${title} ${subtitle}`} title={brief(title)}>
              <bdi class="text">{brief(title)}</bdi>
              {subtitle !== "" && <bdi class="muted">{brief(subtitle)}</bdi>}
            </div>
          ))}
        </div>
        <div
          class="plot"
          role="application"
          aria-label="Holders and waiters over time. Use the left and right arrow keys."
          tabIndex={0}
          onKeyDown={step}
          onPointerDown={(event) => {
            if (event.button === 0) setDrag({ fromMs: timeAt(event), toMs: timeAt(event) });
          }}
          onPointerMove={(event) => {
            if (drag !== null) setDrag({ ...drag, toMs: timeAt(event) });
          }}
          onPointerUp={endDrag}
          onPointerLeave={endDrag}
          onPointerCancel={() => {
            setDrag(null);
          }}
        >
          {blanks.map((blank, place) => (
            <div key={place} class="blank" style={span(blank)}>
              <span>{blank.label}</span>
            </div>
          ))}
          {ticks.map(({ ms, label }) => (
            <div key={ms} class="tick" style={{ left: `${percent(ms)}%` }}>
              <span>{label}</span>
            </div>
          ))}
          {lanes.map((lane) => (
            <div key={`${lane.title} ${lane.subtitle}`} class="lane">
              {lane.items.map(draw)}
            </div>
          ))}
          {lanes.length === 0 && (
            <p class="empty">No holders or waiters were recorded in this period.</p>
          )}
          {drag !== null && <div class="selection" style={span(drag)} />}
        </div>
      </div>
      <ul class="legend">
        {LEGEND.map(([shape, meaning]) => (
          <li key={shape}>
            <span class={shape} />
            {meaning}
          </li>
        ))}
        {items.some(({ bar }) => bar === "uncertain") && (
          <li>
            <span class="bar uncertain" />
            Start or end unknown
          </li>
        )}
      </ul>
      <p class="note pointed" aria-live="polite">
        {items[index]?.text ?? (
          <span class="muted">
            Point at a bar for details, and drag to zoom in. The numbers are fencing tokens.
          </span>
        )}
      </p>
    </>
  );
}
