/** Shows keys, owners and other text that clients have chosen. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { brief, isLong, visible } from "../model/format.ts";
import type { ListedLock, LockName } from "../model/responses.ts";
import { lockHref } from "../route.ts";
import { Dialog } from "./dialog.tsx";

/** A long text is shortened, and has a button that shows all of it. */
export function UserText({ text }: { readonly text: string }): VNode {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <bdi class="text">{brief(text)}</bdi>
      {isLong(text) && (
        <button
          class="small"
          onClick={() => {
            setOpen(true);
          }}
        >
          Show all
        </button>
      )}
      {isOpen && (
        <Dialog
          title="Full text"
          onClose={() => {
            setOpen(false);
          }}
        >
          {(close) => (
            <>
              <textarea readOnly rows={12} aria-label="Text" value={visible(text)} />
              <div class="buttons">
                <button autofocus onClick={close}>
                  Close
                </button>
              </div>
            </>
          )}
        </Dialog>
      )}
    </>
  );
}

export function LockLink({
  name,
  to = lockHref(name),
}: {
  readonly name: LockName;
  readonly to?: string;
}): VNode {
  return (
    <>
      <a href={to}>
        <bdi class="text">{brief(name.key)}</bdi>
      </a>
      {name.db !== 0 && <span class="badge">database {name.db}</span>}
    </>
  );
}

/** Links to a lock of a list. `tenant` is the tenant that the whole list belongs to, or an empty string. */
export function ListedLink({
  lock,
  tenant,
}: {
  readonly lock: Pick<ListedLock, "tenant" | "db" | "key">;
  readonly tenant: string;
}): VNode {
  return (
    <>
      <LockLink name={{ tenant, ...lock }} />
      {lock.tenant !== undefined && <span class="badge">tenant {lock.tenant}</span>}
    </>
  );
}
