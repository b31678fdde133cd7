/** Measures the first seconds of new Paxlock nodes. Like a newly elected leader, they have not compiled their code yet. */
import { present } from "../../src/base/assert.ts";
import type { Step } from "./order.ts";
import { peerRow, type Workload } from "./results.ts";
import { runSteps } from "./run-client.ts";
import type { PeersScale } from "./scale.ts";
import { paxlockService } from "./servers/paxlock.ts";
import { idOf, titleOf } from "./step-names.ts";
import { SYSTEMS } from "./systems.ts";

export async function measureFresh(
  directory: string,
  { pairs, contended }: PeersScale["fresh"],
): Promise<Workload[]> {
  return [
    await measureStep(directory, "paxlock-set", pairs),
    await measureStep(directory, "paxlock-lock", contended),
  ];
}

async function measureStep(directory: string, systemId: string, step: Step): Promise<Workload> {
  const system = present(
    SYSTEMS.find(({ id }) => id === systemId),
    "the system is listed",
  );
  const id = `fresh-${idOf(step)}`;
  const service = await paxlockService([], id).start(directory);
  try {
    const results = await runSteps({
      client: system.client,
      targets: service.ports.map((port) => [port]),
      firstTarget: 0,
      serverPids: service.pids(),
      device: null,
      name: id,
      steps: [step],
    });
    if (results.some(({ pairs }) => pairs === 0))
      throw new Error("no lock was acquired and released");
    const title = `${titleOf(step)}: the first ${step.measureMs / 1000} s of fresh nodes`;
    return { id, title, kind: step.kind, rows: [peerRow(system, results)] };
  } finally {
    await service.stop();
  }
}
