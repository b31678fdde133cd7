/** A button that saves a CSV response of the API as a file. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { downloadCsv } from "../api.ts";
import { sentence } from "../model/format.ts";

interface Props {
  readonly path: string;
  readonly name: string;
}

export function CsvDownload({ path, name }: Props): VNode {
  const [failure, setFailure] = useState("");
  const [isSaving, setSaving] = useState(false);
  const save = (): void => {
    setFailure("");
    setSaving(true);
    void downloadCsv(path, name)
      .catch((thrown: unknown) => setFailure(`${sentence((thrown as Error).message)}.`))
      .finally(() => setSaving(false));
  };
  return (
    <span>
      {failure !== "" && (
        <span class="muted" role="alert">
          {failure}
        </span>
      )}
      <button class="small" disabled={isSaving} onClick={save}>
        {isSaving ? "Downloading…" : "Download CSV"}
      </button>
    </span>
  );
}
