/** Hand-written locks on the C library hiredis. */
import { install } from "./c/install.ts";
import { language, sumOf, type LibraryRun } from "./library.ts";

const hiredis = { library: "hiredis", version: "1.5.0", mode: "one address" } as const;
const passed = sumOf(/^passed: (\d+)$/gm);

function contention(): LibraryRun {
  return {
    ...hiredis,
    what: "contention",
    leadersDie: true,
    command: ({ cache, ports, scratch }) => ({
      command: `${cache}/contention`,
      args: [scratch, String(ports[0])],
    }),
    passed,
  };
}

language({
  name: "C",
  needs: ["cc", "python3"],
  install,
  runs: [
    {
      ...hiredis,
      what: "a user's walk",
      command: ({ cache, ports }) => ({ command: `${cache}/walk`, args: [String(ports[0])] }),
      passed,
    },
    contention(),
  ],
});
