/** The kinds of locks with which the conformance test repeats its faults. */
import { setTimeout as sleep } from "node:timers/promises";
import type { AcquireOptions, Lock, LockMode } from "../../src/client/index.ts";
import type { Driver, DriverClient, Job, Terms } from "./driver.ts";
import type { Scene } from "./stage.ts";

export interface Kind {
  readonly name: string;
  readonly terms: Terms;
  /** True if the lock also has the key that {@link secondKey} returns. */
  readonly hasTwoKeys?: true;
  /** The mode of a request that conflicts with this kind. @default "exclusive" */
  readonly rivalMode?: Extract<LockMode, object>;
}

export const EXCLUSIVE: Kind = { name: "exclusive", terms: {} };

const COMMON: readonly Kind[] = [
  EXCLUSIVE,
  { name: "shared", terms: { shared: true } },
  { name: "semaphore", terms: { permits: 2, limit: 3 }, rivalMode: { permits: 2, limit: 3 } },
  { name: "several", terms: {}, hasTwoKeys: true },
  { name: "priority", terms: { priority: 9 } },
  { name: "election", terms: { candidate: "host:1", data: "10.0.0.1" } },
];
const REENTRANT: Kind = { name: "reentrant", terms: { reentrant: true } };

export function kindsOf({ language }: Driver): readonly Kind[] {
  if (language === "cli") return [EXCLUSIVE];
  return language.startsWith("java") ? [...COMMON, REENTRANT] : COMMON;
}

export const secondKey = (key: string): string => `${key}-second`;

type Acquire = (key: string, waitMs?: number) => Job;

/** Makes a client's function request this kind of lock. */
export function ofKind(acquire: DriverClient, kind: Kind): Acquire {
  return (key, waitMs) =>
    acquire(kind.hasTwoKeys ? [key, secondKey(key)] : key, waitMs, kind.terms);
}

export interface KindScene extends Scene {
  /** Like {@link Driver.client}, for the scene's kind of lock. */
  readonly client: (ttlMs: number, urls: readonly string[]) => Acquire;
  /** Acquires the scene's key with the test's own client, in a mode that excludes the scene's kind. */
  readonly rival: (options?: AcquireOptions) => Promise<Lock>;
}

/** Returns a scene for each kind of lock that the driver has, each with its own key. */
export function scenesOfEachKind(scene: Scene): KindScene[] {
  return kindsOf(scene.driver).map((kind) => {
    const key = `${scene.key}-${kind.name}`;
    const mode = kind.rivalMode ?? "exclusive";
    return {
      ...scene,
      key,
      client: (ttlMs, urls) => ofKind(scene.driver.client(ttlMs, urls), kind),
      rival: async (options) => scene.observer.acquire(key, { mode, ...options }),
    };
  });
}

/** Spreads out the CPU time that the kinds need when they start. */
const STAGGER_MS = 300;

export function withEachKind(
  play: (scene: KindScene) => Promise<unknown>,
): (scene: Scene) => Promise<unknown> {
  return async (scene) =>
    Promise.all(
      scenesOfEachKind(scene).map(async (each, index) => {
        await sleep(index * STAGGER_MS);
        await play(each);
      }),
    );
}
