/**
 * Connects the sockets of the application to the agent. Each request needs a read and a write, so both bypass Node's
 * streams. Like a node, the agent drops the input of clients that left while it was paused, or had not started yet.
 */
import type { Socket } from "node:net";
import type { Agent } from "../../agent/agent.ts";
import type { PipeEvents } from "../../agent/ports.ts";
import type { Millis } from "../../base/ids.ts";
import type { HeldConnection } from "../../base/scheduling/stale-input.ts";
import { StaleInput } from "../../base/scheduling/stale-input.ts";
import { forwardEvents, pipeOf } from "../../client/connector/sockets.ts";
import { systemClock, systemScheduler } from "../../node/clock.ts";

/** Every pause above `patience` is noticed. One that is shorter by `interval` never is. */
const PAUSE_MS: Readonly<Record<"patience" | "interval", Millis>> = {
  patience: 300,
  interval: 100,
};

export class ApplicationSockets {
  readonly #agent: Pick<Agent, "accept">;
  readonly #onDropped: () => void;
  readonly #inputs = new Set<Input>();
  readonly #stale = new StaleInput<Input>(
    { clock: systemClock, scheduler: systemScheduler },
    { patienceMs: PAUSE_MS.patience, connections: () => this.#inputs, paused: () => undefined },
  );

  /** Create it in the event loop iteration in which the agent begins to accept connections. */
  constructor(agent: Pick<Agent, "accept">, onDropped: () => void) {
    this.#agent = agent;
    this.#onDropped = onDropped;
    this.#stale.hold();
    setInterval(() => this.#stale.look(), PAUSE_MS.interval).unref();
  }

  serve(socket: Socket): void {
    const events = this.#agent.accept(pipeOf(socket), socket.remotePort ?? 0);
    const input = new Input(events);
    const data = (chunk: Uint8Array): void => {
      this.#stale.look();
      input.received(chunk);
    };
    const leave = (): void => {
      this.#inputs.delete(input);
      if (input.discard()) this.#onDropped();
    };
    this.#inputs.add(input);
    this.#stale.accepted(input);
    socket.on("end", leave).on("error", leave).on("close", leave);
    forwardEvents(socket, events);
    socket.removeAllListeners("data");
    socket.on("data", data);
  }
}

class Input implements HeldConnection {
  readonly #events: PipeEvents;
  /** Null unless the client may have left. */
  #held: Uint8Array[] | null = null;

  constructor(events: PipeEvents) {
    this.#events = events;
  }

  received(bytes: Uint8Array): void {
    if (this.#held === null) this.#events.data(bytes);
    else this.#held.push(bytes);
  }

  readFirst(): void {
    this.#held ??= [];
  }

  goOn(): void {
    const held = this.#held ?? [];
    this.#held = null;
    for (const bytes of held) this.#events.data(bytes);
  }

  /** Returns true if input was held. */
  discard(): boolean {
    return (this.#held?.splice(0).length ?? 0) > 0;
  }
}
