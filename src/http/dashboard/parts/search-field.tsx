/** A text field that filters a list. */
import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";

const TYPING_MS = 250;

interface SearchProps {
  readonly label: string;
  readonly hint: string;
  readonly value: string;
  readonly change: (value: string) => void;
}

/** Reports its text after a pause in typing. */
export function SearchField({ label, hint, value, change }: SearchProps): VNode {
  const [text, setText] = useState(value);
  const sent = useRef(value);
  useEffect(() => {
    // A change that comes from a link or the Back button replaces the text. The echo of typing must not.
    if (value !== sent.current) setText(value);
    sent.current = value;
  }, [value]);
  useEffect(() => {
    if (text === sent.current) return undefined;
    const timer = window.setTimeout(() => {
      sent.current = text;
      change(text);
    }, TYPING_MS);
    return () => {
      clearTimeout(timer);
    };
  }, [text]);
  return (
    <label class="field grow">
      {label}
      <input
        type="search"
        autocapitalize="off"
        spellcheck={false}
        placeholder={hint}
        value={text}
        onInput={({ currentTarget }) => {
          setText(currentTarget.value);
        }}
      />
    </label>
  );
}
