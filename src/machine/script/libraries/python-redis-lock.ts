/** python-redis-lock. It acquires with `SET NX`, and waits with `BLPOP`. */
import type { Library } from "./library.ts";

export const pythonRedisLock: Library = {
  name: "python-redis-lock",
  scripts: [
    { purpose: "renew", shas: ["fed16109024d968d9496e4140fe1355bac05ebff"] },
    {
      purpose: "release",
      shas: [
        "90da91872223f85eb1376a17e3c4df21ace8c54b",
        "afbc8014508f92e446b56567e8ba600e811c1bd5",
        "b121d3548d693116c3851b63befe947e49f28c7c",
      ],
    },
  ],
  lockKeys: [{ template: "lock:<name>", isAmbiguous: true }],
  companions: [{ kind: "key", template: "lock-signal:<name>", lock: "lock:<name>" }],
  bookkeeping: [{ kind: "waiters", names: /^lock-signal:/ }],
  endings: ["delete"],
};
