/** A button that saves a response of the API as a file. */
import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { download } from "../api.ts";
import { sentence } from "../model/format.ts";

interface Props {
  readonly path: string;
  readonly name: string;
  readonly children: ComponentChildren;
}

export function Download({ path, name, children }: Props): VNode {
  const [failure, setFailure] = useState("");
  const save = (): void => {
    setFailure("");
    download(path, name).catch((thrown: unknown) => {
      setFailure(`${sentence((thrown as Error).message)}.`);
    });
  };
  return (
    <span>
      {failure !== "" && (
        <span class="muted" role="alert">
          {failure}
        </span>
      )}
      <button class="small" onClick={save}>
        {children}
      </button>
    </span>
  );
}
