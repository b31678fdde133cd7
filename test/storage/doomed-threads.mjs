/** Preloaded into a node. SIGUSR2 terminates the first worker thread, to simulate a bug in that thread. */
import { syncBuiltinESMExports } from "node:module";
import threads from "node:worker_threads";

const started = [];
const { Worker } = threads;
threads.Worker = class extends Worker {
  constructor(...args) {
    super(...args);
    started.push(this);
  }
};
syncBuiltinESMExports();
process.on("SIGUSR2", () => {
  void started[0]?.terminate();
});
