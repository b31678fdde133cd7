/** Celery: the lock of the RedBeat scheduler, and the mutex of the broker. */
import type { Library } from "./library.ts";

export const celery: Library = {
  name: "Celery",
  scripts: [{ purpose: "renew", shas: ["411b7c153e0ab3ba59d6d1e36cc7858ebd76f2c5"] }],
  lockKeys: [{ template: "redbeat::lock" }],
  dataKeys: /unacked_mutex$/,
  endings: ["delete"],
};
