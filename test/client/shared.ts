/**
 * Shares a slow-starting resource between the tests of a file. The first test that uses the resource starts it,
 * and it stops when no other test follows. A test that runs alone gets its own instance.
 */

/** How long the resource is kept for the next test, which normally starts immediately. */
const KEPT_MS = 100;

export interface Started<T> {
  readonly value: T;
  readonly stop: () => Promise<void>;
}

/** Runs `body` with the shared resource, which an earlier test may have started. */
export type Use<T> = (body: (value: T) => Promise<void>) => Promise<void>;

/** Returns a function through which consecutive tests share one resource. */
export function shared<T>(start: () => Promise<Started<T>>): Use<T> {
  let running: Promise<Started<T>> | null = null;
  let timer: NodeJS.Timeout | undefined;
  return async (body) => {
    clearTimeout(timer);
    running ??= start();
    const mine = running;
    try {
      await body((await mine).value);
    } finally {
      timer = setTimeout(() => {
        running = null;
        // If `stop` fails, the unhandled rejection ends the process and fails the test file.
        void mine.then(async ({ stop }) => stop());
      }, KEPT_MS);
    }
  };
}

/** Keeps the resource of a `with…` helper alive until `stop` is called. `stop` rejects if the helper's cleanup fails. */
export async function started<T>(
  helper: (body: (value: T) => Promise<void>) => Promise<void>,
): Promise<Started<T>> {
  let end = (): void => undefined;
  const ended = new Promise<void>((resolve) => {
    end = resolve;
  });
  return new Promise((resolve, reject) => {
    const done = helper(async (value) => {
      resolve({
        value,
        stop: async () => {
          end();
          await done;
        },
      });
      await ended;
    });
    done.catch(reject);
  });
}
