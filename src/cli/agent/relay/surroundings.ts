/** The parts of the agent's process that the relay uses. */
import type { Agent } from "../../../agent/agent.ts";
import type { Login } from "../../../agent/frames.ts";
import type { RelayTarget } from "../relay-target.ts";

export interface Surroundings {
  readonly agent: Pick<Agent, "accept">;
  redis(): RelayTarget;
  /** The agent's login for connections that do not log in themselves. */
  login(): Login | null;
  /** The relay has closed a connection that the application was still using. */
  closed(reason: string): void;
}
