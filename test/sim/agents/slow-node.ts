/** Makes the client work of a simulated node take time. */
import type { NodeCore } from "../../../src/core/node-core.ts";
import type { FrontEnd } from "../real-clients/front-end.ts";

/** The milliseconds of each kind of work. A command is `read`, and then `started` unless a gate refuses it. */
export interface Costs {
  readonly open: number;
  readonly login: number;
  readonly read: number;
  readonly start: number;
  /** For each operation of an entry, on every replica. */
  readonly apply: number;
}

/** Call it before the node serves. */
export function slowDown(frontEnd: FrontEnd, costs: () => Costs): void {
  const cpu = frontEnd.process.slowDown();
  const work = (kind: keyof Costs, times = 1): void => {
    cpu.work(times * costs()[kind]);
    frontEnd.busyMs = cpu.busyMs;
  };
  Object.assign(frontEnd.coreOptions, { cpuMs: () => cpu.busyMs, busyMs: () => cpu.busyMs });
  const { addresses } = frontEnd.server;
  addresses.opened = precededBy(addresses.opened.bind(addresses), () => work("open"));
  frontEnd.onCommand = ([name]) => work(name === "AUTH" ? "login" : "read");
  frontEnd.onServe = ({ router, replica }: NodeCore) => {
    router.send = precededBy(router.send.bind(router), () => work("start"));
    for (const { machine } of replica.groups)
      machine.apply = precededBy(machine.apply.bind(machine), ({ operations }) =>
        work("apply", operations.length),
      );
  };
}

function precededBy<Args extends unknown[], Result>(
  call: (...args: Args) => Result,
  first: NoInfer<(...args: Args) => void>,
): (...args: Args) => Result {
  return (...args) => (first(...args), call(...args));
}
