/** Starts the services of a comparison, and reports those that cannot run. */
import { setTimeout as sleep } from "node:timers/promises";
import { processorSeconds } from "../machine.ts";
import type { RunningService, Service, ServiceId } from "./servers/contract.ts";

/** The command that installs Debian's packages without starting their servers on the default ports. */
const INSTALL = "apt-get update && RUNLEVEL=1 apt-get install -y";
/** The services are idle if they use at most this share of one CPU per service. */
const QUIET_SHARE = 0.05;
const QUIET_TURN_MS = 500;
const QUIET_WITHIN_MS = 20_000;

/** Returns a sentence for each service with missing packages. The last sentence has the command that installs them all. */
export function missingSentences(services: readonly Service[]): string[] {
  const lacking = services.filter(({ missing }) => missing().length > 0);
  if (lacking.length === 0) return [];
  const packages = [...new Set(lacking.flatMap(({ missing }) => missing()))];
  const names = [...new Set(lacking.map(({ name }) => name))];
  return [
    ...names.map((name) => {
      const needed = lacking.find((service) => service.name === name)?.missing() ?? [];
      return `${name} is not installed (apt-get install ${needed.join(" ")})`;
    }),
    `to have them all: ${INSTALL} ${packages.join(" ")}`,
  ];
}

/** Describes a service for the report's header, even if its version cannot be determined. */
export function serviceTitle(service: Service): string {
  try {
    return service.title();
  } catch {
    return `${service.name} of unknown version`;
  }
}

/**
 * Waits up to a few seconds for the services to finish their startup work, and returns the share of a CPU that they
 * still use. An exited process counts as idle; the next request to it reports the failure.
 */
export async function untilQuiet(services: readonly RunningService[]): Promise<number> {
  const pids = services.flatMap((service) => service.pids());
  const used = (): number => pids.reduce((sum, pid) => sum + (processorSeconds(pid) ?? 0), 0);
  const endMs = performance.now() + QUIET_WITHIN_MS;
  for (;;) {
    const before = used();
    const beganMs = performance.now();
    await sleep(QUIET_TURN_MS);
    const seconds = Math.max(0, used() - before);
    const share = (seconds * 1000) / (performance.now() - beganMs);
    if (share <= QUIET_SHARE * services.length || performance.now() > endMs) return share;
  }
}

export interface StartOptions {
  readonly directory: string;
  /** True to start all services concurrently, which is faster but gives each less CPU time. */
  readonly atOnce: boolean;
  readonly failed: (id: ServiceId, thrown: unknown) => void;
}

export class Services {
  readonly #running = new Map<ServiceId, RunningService>();

  /** Starts the given services. A service that fails to start is reported, and the others continue. */
  static async start(
    services: readonly Service[],
    { directory, atOnce, failed }: StartOptions,
  ): Promise<Services> {
    const started = new Services();
    const begin = async (service: Service): Promise<void> => {
      try {
        started.#running.set(service.id, await service.start(directory));
      } catch (thrown) {
        failed(service.id, thrown);
      }
    };
    if (atOnce) await Promise.all(services.map(begin));
    else for (const service of services) await begin(service);
    return started;
  }

  get(id: ServiceId): RunningService | null {
    return this.#running.get(id) ?? null;
  }

  get all(): RunningService[] {
    return [...this.#running.values()];
  }

  async stop(): Promise<void> {
    await Promise.all(this.all.map((service) => service.stop()));
  }
}
