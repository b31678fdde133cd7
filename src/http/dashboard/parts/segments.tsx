/** A row of buttons of which one is selected. */
import type { VNode } from "preact";

interface Props {
  readonly label: string;
  readonly choices: readonly string[];
  readonly selected: string;
  readonly select: (choice: string) => void;
}

export function Segments({ label, choices, selected, select }: Props): VNode {
  return (
    <div class="segments" role="group" aria-label={label}>
      {choices.map((choice) => (
        <button
          key={choice}
          type="button"
          aria-pressed={choice === selected}
          onClick={() => select(choice)}
        >
          {choice}
        </button>
      ))}
    </div>
  );
}
