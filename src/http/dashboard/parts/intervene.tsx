/** The buttons that revoke and break a lock, and the dialog that confirms either. */
import type { VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { ApiError, getLock, intervene } from "../api.ts";
import { brief, clientText, duration, plural, sentence } from "../model/format.ts";
import { mayHaveTakenEffect } from "../model/outcome.ts";
import type { LockDetails, LockName, Me } from "../model/responses.ts";
import { FAST_MS, usePoll } from "../poll.ts";
import { Staleness } from "./card.tsx";
import { Dialog } from "./dialog.tsx";

export interface Intent {
  readonly verb: "revoke" | "break";
  readonly name: LockName;
}

const CONSEQUENCES = {
  break:
    "The holder loses the lock immediately, and the next waiter gets it. The old holder may still be running: only resources that check fencing tokens are protected from it.",
  revoke:
    "Holders that listen for revocations are asked to release the lock. They keep it until they release it or their lease expires.",
} as const;

interface ButtonsProps {
  readonly name: LockName;
  readonly me: Me | undefined;
  readonly ask: (intent: Intent) => void;
}

export function InterveneButtons({ name, me, ask }: ButtonsProps): VNode {
  const verbs = (["revoke", "break"] as const).filter((verb) => me?.interventions.includes(verb));
  return (
    <div class="buttons">
      {verbs.map((verb) => (
        <button
          key={verb}
          class={verb === "break" ? "danger" : undefined}
          onClick={() => ask({ verb, name })}
        >
          {sentence(verb)}
        </button>
      ))}
    </div>
  );
}

interface Props {
  readonly intent: Intent;
  readonly onDone: () => void;
  readonly onClose: () => void;
}

export function InterveneDialog({ intent: { verb, name }, onDone, onClose }: Props): VNode {
  // The lock may have changed hands since the page was refreshed.
  const lock = usePoll("", async (signal) => getLock(name, signal), FAST_MS);
  const [reason, setReason] = useState("");
  const [isSending, setSending] = useState(false);
  const [failure, setFailure] = useState("");
  // The request names the first holder that the dialog has shown, so that it cannot hit the next one.
  const target = useRef<string | undefined>(undefined);
  const holders = lock.data?.holders ?? [];
  target.current ??= holders[0]?.token;
  const token = target.current;
  const isHeld = holders.some((holder) => holder.token === token);
  const send = async (close: () => void): Promise<void> => {
    if (token === undefined) return;
    setSending(true);
    try {
      await intervene(verb, name, { token, reason });
      close();
    } catch (thrown) {
      const error = thrown instanceof ApiError ? thrown : new ApiError(0, "", String(thrown));
      const isUnknown = mayHaveTakenEffect(error);
      setFailure(
        `${sentence(error.message)}.${isUnknown ? " The request may have taken effect: check the holder before you retry." : ""}`,
      );
      setSending(false);
    }
    lock.refresh();
    onDone();
  };
  const inDb = name.db === 0 ? "" : ` in database ${name.db}`;
  const where = name.tenant === "" ? inDb : ` of tenant ${name.tenant}`;
  return (
    <Dialog title={`${sentence(verb)} ${brief(name.key)}${where}?`} onClose={onClose}>
      {(close) => (
        <form
          onSubmit={(event) => {
            event.preventDefault();
            void send(close);
          }}
        >
          <p class="note">
            {lock.data === undefined ? "Checking the current holder…" : holdersText(lock.data)}
          </p>
          {!isHeld && holders.length > 0 && (
            <p class="note critical" role="alert">
              The lock has changed hands. To {verb} it anyway, open this dialog again.
            </p>
          )}
          <Staleness source={lock} />
          <p>{CONSEQUENCES[verb]}</p>
          <label class="field">
            Reason
            <input
              autocomplete="off"
              value={reason}
              onInput={({ currentTarget }) => {
                setReason(currentTarget.value);
              }}
            />
          </label>
          {failure !== "" && (
            <p class="note critical" role="alert">
              {failure}
            </p>
          )}
          <div class="buttons">
            <button type="button" autofocus onClick={close}>
              Cancel
            </button>
            <button class="danger solid" disabled={isSending || !isHeld}>
              {sentence(verb)} lock
            </button>
          </div>
        </form>
      )}
    </Dialog>
  );
}

function holdersText(lock: LockDetails | null): string {
  const [first, ...others] = lock?.holders ?? [];
  if (first === undefined) return "Nobody holds this lock now.";
  const more = others.length === 0 ? "" : `, and by ${plural(others.length, "other")}`;
  const details = [`token ${first.token}`, clientText(first)]
    .filter((part) => part !== "")
    .join(" · ");
  return `Held by ${brief(first.owner)} (${details}) for ${duration(first.sinceMs)}${more}.`;
}
