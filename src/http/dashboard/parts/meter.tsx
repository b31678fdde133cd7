/** A value with a bar that shows its share of a total. */
import type { VNode } from "preact";

interface Props {
  readonly text: string;
  readonly share: number;
  readonly tone?: string | null;
}

export function Meter({ text, share, tone }: Props): VNode {
  return (
    <div class={`meter ${tone ?? ""}`}>
      {text}
      <div aria-hidden="true">
        <div style={{ width: `${100 * Math.min(1, share || 0)}%` }} />
      </div>
    </div>
  );
}
