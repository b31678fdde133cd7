/** The login form. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { checkLogin, type ApiError } from "../api.ts";
import { basicAuthorization, setLogin } from "../credentials.ts";
import { sentence } from "../model/format.ts";

interface Props {
  /** Called after a successful login. */
  readonly onDone: () => void;
  /** Absent if the dashboard shows nothing without a login. */
  readonly onSkip?: (() => void) | undefined;
}

export function LoginPage({ onDone, onSkip }: Props): VNode {
  const [failure, setFailure] = useState("");
  const submit = async (form: HTMLFormElement): Promise<void> => {
    const fields = new FormData(form);
    const user = (fields.get("user") as string).trim();
    const login = basicAuthorization(user, fields.get("password") as string);
    setFailure("");
    try {
      await checkLogin(login);
      setLogin(login);
      onDone();
    } catch (thrown) {
      const { status, message } = thrown as ApiError;
      const isWrong = status === 401;
      setFailure(isWrong ? "The user or password is wrong, or the user is disabled" : message);
    }
  };
  return (
    <main>
      <form
        class="card login"
        aria-label="Log in"
        onSubmit={(event) => {
          event.preventDefault();
          void submit(event.currentTarget);
        }}
      >
        <h1>Log in to Paxlock</h1>
        <label class="field">
          User
          <input
            name="user"
            placeholder="default"
            autocomplete="username"
            autocapitalize="none"
            autofocus
          />
        </label>
        <label class="field">
          Password
          <input name="password" type="password" autocomplete="current-password" />
        </label>
        {failure !== "" && (
          <p class="note critical" role="alert">
            {sentence(failure)}.
          </p>
        )}
        <div class="buttons">
          {onSkip && (
            <button type="button" onClick={onSkip}>
              Continue as default
            </button>
          )}
          <button type="submit">Log in</button>
        </div>
      </form>
    </main>
  );
}
