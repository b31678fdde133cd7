/** The buttons that revoke and break a lock, and the dialog that confirms either. */
import type { VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { ApiError, getLock, intervene } from "../api.ts";
import { brief, clientText, duration, lockText, plural, sentence } from "../model/format.ts";
import { mayHaveTakenEffect } from "../model/outcome.ts";
import type { Holder, LockName, Me } from "../model/responses.ts";
import { mayChange } from "../model/permissions.ts";
import { FAST_MS, usePoll } from "../poll.ts";
import { Staleness } from "./card.tsx";
import { Dialog } from "./dialog.tsx";
import { HolderWarning } from "./holder-warning.tsx";

export interface Intent {
  readonly verb: "revoke" | "break";
  readonly name: LockName;
}

const CONSEQUENCES = {
  break:
    "A former holder may still be running: only resources that check fencing tokens are protected from it.",
  revoke:
    "Only holders that listen for revocations receive the request. They keep the lock until they release it or their lease expires.",
} as const;

const ALL = "all";

interface ButtonsProps {
  readonly name: LockName;
  readonly me: Me | undefined;
  readonly ask: (intent: Intent) => void;
}

export function InterveneButtons({ name, me, ask }: ButtonsProps): VNode {
  const allowed = me !== undefined && mayChange(me, name) ? me.interventions : [];
  const verbs = (["revoke", "break"] as const).filter((verb) => allowed.includes(verb));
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

/** Returns the function that opens the dialog, and the element that shows the dialog and then its outcome. */
export function useIntervention(refresh: () => void): [(intent: Intent) => void, VNode] {
  const [intent, setIntent] = useState<Intent | null>(null);
  const [outcome, setOutcome] = useState("");
  const ask = (wanted: Intent): void => {
    setOutcome(`Cancelled. The lock ${lockText(wanted.name)} was not changed.`);
    setIntent(wanted);
  };
  const element = (
    <div class="outcome">
      {intent !== null && (
        <InterveneDialog
          intent={intent}
          report={setOutcome}
          onDone={refresh}
          onClose={() => setIntent(null)}
        />
      )}
      <div role="status">
        {intent === null && outcome !== "" && (
          <p class="card">
            <span>{outcome}</span>
            <button class="small" onClick={() => setOutcome("")}>
              Dismiss
            </button>
          </p>
        )}
      </div>
    </div>
  );
  return [ask, element];
}

interface Props {
  readonly intent: Intent;
  /** Receives the state of the request, also after the dialog has closed. */
  readonly report: (outcome: string) => void;
  readonly onDone: () => void;
  readonly onClose: () => void;
}

function InterveneDialog({ intent: { verb, name }, report, onDone, onClose }: Props): VNode {
  // The lock may have changed hands since the page was refreshed.
  const lock = usePoll("", async (signal) => getLock(name, signal), FAST_MS);
  const [reason, setReason] = useState("");
  const [isSending, setSending] = useState(false);
  const [failure, setFailure] = useState("");
  // Requests name the holders that the dialog showed first, so that they cannot hit later ones.
  const listed = useRef<readonly Holder[]>([]);
  const holders = lock.data?.holders ?? [];
  if (listed.current.length === 0) listed.current = holders;
  // Among several holders, the user has to choose.
  const [choice, setChoice] = useState("");
  const isChoice = listed.current.length > 1;
  const chosen = listed.current.filter(({ token }) => !isChoice || [ALL, token].includes(choice));
  const tokens = new Set(chosen.map(({ token }) => token));
  const targets = holders.filter(({ token }) => tokens.has(token));
  const send = async (close: () => void): Promise<void> => {
    if (targets.length === 0) return;
    setSending(true);
    report(`The request to ${verb} ${lockText(name)} has been sent…`);
    try {
      for (const { token } of targets) {
        await intervene(verb, name, { token, reason }).catch((thrown: unknown) => {
          const hasLeft = thrown instanceof ApiError && thrown.code === "NOTHELD";
          if (!hasLeft || targets.length === 1) throw thrown;
        });
      }
      report(
        verb === "break"
          ? `The lock ${lockText(name)} was taken from ${targetsText(targets)}.`
          : `The request to release ${lockText(name)} was sent to ${targetsText(targets)}.`,
      );
      close();
    } catch (thrown) {
      const error = thrown instanceof ApiError ? thrown : new ApiError(0, "", String(thrown));
      const isUnknown = mayHaveTakenEffect(error);
      const text = `${sentence(error.message)}.${isUnknown ? " The request may have taken effect: check the holder before you retry." : ""}`;
      setFailure(text);
      report(`The request to ${verb} ${lockText(name)} has failed. ${text}`);
      setSending(false);
    }
    lock.refresh();
    onDone();
  };
  return (
    <Dialog title={`${sentence(verb)} ${lockText(name)}?`} onClose={onClose}>
      {(close) => (
        <form
          onSubmit={(event) => {
            event.preventDefault();
            void send(close);
          }}
        >
          <p class="note">
            {lock.data === undefined ? "Checking the current holder…" : holdersText(holders)}
          </p>
          <HolderWarning name={name} holders={holders} />
          {isChoice && (
            <label class="field">
              Holder to {verb}
              <select
                value={choice}
                onChange={({ currentTarget }) => {
                  setChoice(currentTarget.value);
                }}
              >
                <option value="" disabled>
                  Choose…
                </option>
                <option value={ALL}>All {listed.current.length} holders</option>
                {listed.current.map((holder) => (
                  <option key={holder.token} value={holder.token}>
                    {holderText(holder)}
                  </option>
                ))}
              </select>
            </label>
          )}
          {chosen.length > 0 && targets.length === 0 && holders.length > 0 && (
            <p class="note critical" role="alert">
              The lock has changed hands. To {verb} it anyway, open this dialog again.
            </p>
          )}
          <Staleness source={lock} />
          {targets.length > 0 && (
            <p role="status">
              <b>{effectText(verb, targets, holders.length - targets.length)}</b>
            </p>
          )}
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
            <button class="danger solid" disabled={isSending || targets.length === 0}>
              {sentence(verb)} lock
            </button>
          </div>
        </form>
      )}
    </Dialog>
  );
}

function holderText(holder: Holder): string {
  const details = [`token ${holder.token}`, clientText(holder)].filter((part) => part !== "");
  return `${brief(holder.owner)} (${details.join(" · ")})`;
}

function holdersText([first, ...others]: readonly Holder[]): string {
  if (first === undefined) return "Nobody holds this lock now.";
  const more = others.length === 0 ? "" : `, and by ${plural(others.length, "other")}`;
  return `Held by ${holderText(first)} for ${duration(first.sinceMs)}${more}.`;
}

function targetsText(targets: readonly Holder[]): string {
  const [first] = targets;
  return first !== undefined && targets.length === 1
    ? `${brief(first.owner)} (token ${first.token})`
    : plural(targets.length, "holder");
}

function effectText(verb: Intent["verb"], targets: readonly Holder[], others: number): string {
  const who = targetsText(targets);
  const effect =
    verb === "break" ? `This takes the lock from ${who}.` : `This asks ${who} to release the lock.`;
  return others === 0 ? effect : `${effect} It does not affect ${plural(others, "other holder")}.`;
}
