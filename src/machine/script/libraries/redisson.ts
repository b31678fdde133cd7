/** Redisson's locks, semaphores and latches. */
import { assert } from "../../../base/assert.ts";
import { isError } from "../../../base/reply.ts";
import { FEATURES } from "../../feature-level.ts";
import { LEAVE_TO_LUA, type NativeProgram } from "../native-programs.ts";
import type { Library } from "./library.ts";

/** Returns null if the owner has taken or re-entered the lock, and otherwise the remaining lease. */
const lock: NativeProgram = (call) => {
  const [key] = call.keys;
  const [leaseMs, owner] = call.args;
  if (key === undefined || leaseMs === undefined || owner === undefined) return LEAVE_TO_LUA;
  const exists = call.exists(key);
  if (isError(exists)) return call.raise(exists, 0);
  const mayEnter = exists === 0 ? 1 : call.call(["hexists", key, owner]);
  if (isError(mayEnter)) return call.raise(mayEnter, 0);
  if (mayEnter !== 1) return call.pass(call.timeToLive(key), 0);
  const holds = call.call(["hincrby", key, owner, "1"]);
  const reply = isError(holds) ? holds : call.expireAfter(key, leaseMs);
  return isError(reply) ? call.raise(reply, 0) : null;
};

/** Returns 1 if the lock is free, 0 if the owner still holds it, and null for another owner. */
const unlock: NativeProgram = (call) => {
  if (call.keys.length !== 3 || call.args.length !== 5) return LEAVE_TO_LUA;
  // The latch stores the result for a repeated request.
  const [key = "", channel = "", latch = ""] = call.keys;
  const [message = "", leaseMs = "", owner = "", publish = "", latchMs = ""] = call.args;
  if (publish !== "PUBLISH" && publish !== "SPUBLISH") return LEAVE_TO_LUA;
  const earlier = call.get(latch);
  if (isError(earlier)) return call.raise(earlier, 0);
  assert(earlier === null, "a small hash call has no string key");
  const isHolder = call.call(["hexists", key, owner]);
  if (isError(isHolder)) return call.raise(isHolder, 0);
  if (isHolder === 0) return null;
  const holds = call.call(["hincrby", key, owner, "-1"]);
  if (isError(holds)) return call.raise(holds, 0);
  const isFree = Number(holds) <= 0;
  let reply = isFree ? call.delete(key) : call.expireAfter(key, leaseMs);
  if (isFree && !isError(reply)) reply = call.call([publish, channel, message]);
  if (!isError(reply)) reply = call.setFor(latch, isFree ? "1" : "0", latchMs);
  return isError(reply) ? call.raise(reply, 0) : Number(isFree);
};

const ARGUMENTS = {
  type: "collection",
  owner: /'hincrby',keys\[1\],argv\[(\d)\],1\)/,
  ttl: /'pexpire',keys\[1\],argv\[(\d)\]\)/,
} as const;

export const redisson: Library = {
  name: "Redisson",
  scripts: [
    { purpose: "acquire", shas: ["149c5a8bf18676fd99e9e6e24923bd64d9b62f94"], hashProgram: lock },
    { purpose: "release", shas: ["6866459238a13a701d42f4971f12d9f3a50e2442"], hashProgram: unlock },
    // At its start, a client tests whether the server accepts keys of two slots.
    { purpose: "inspect", shas: ["444506ed6079843ae4590ff6caf5f677dae3a35f"] },
    // The watchdog of 3.44 to 4.9: RLock, and the fair, fenced and write locks.
    {
      purpose: "renew",
      shas: ["6a3d31570dc6f4b0bd32bcdc8e75667747c6f635"],
      batch: { leadingArgs: 1, keys: 1, isCounted: false },
    },
    // The watchdog of the read lock: 3.44 to 3.52, and 4.0.
    {
      purpose: "renew",
      shas: [
        "1affef780a01e1406cb1968c62918f618d10d6a3",
        "d6564f42b98d6eece0e940a478ee248f80b8a90a",
      ],
      batch: { leadingArgs: 1, keys: 2, isCounted: false },
    },
    // The same in 4.8 and 4.9.
    {
      purpose: "renew",
      shas: [
        "38d2b478dfbe264ab67c221b7e4be62245f00ba0",
        "460fc07f13986fe65befb09ee5e5dbc7e5a5c3c3",
      ],
      batch: { leadingArgs: 1, keys: 2, isCounted: true },
    },
    // From 4.9 on, the waiters of a fair lock renew their places.
    {
      purpose: "renew",
      shas: ["06daf4d397ae38bffd2c85a2a01394011f537908"],
      batch: { leadingArgs: 2, keys: 2, isCounted: true },
    },
    // The other scripts of 4.8 and 4.9.
    {
      purpose: "acquire",
      shas: [
        "d20501c26a30adf6fb0fe9883bbbcc497e6157e2",
        "8f6ed299ffd259f0539c20f89253998c0777ea75",
        "737670bbabd30a22fc4798fab37e2f1a8e1ec4ea",
        "40cbdddefd5c54b98e0d3c1181a153d6f8a06a36",
        "5bea9498faee85066db11f2f8bf80fccbf222eaf",
        "46724422f148047badd768b1b1a3d750d86bded2",
        "7c85e4e5d551bb1bed03a09f57a0dd4efe1dac92",
        "30a551e4f0ced1ddebab1aa3489b36ac6ee7c550",
        "6f6c8d62862d8d76ea41fc769938285c3aca3005",
        "eba4f75b2998ef1ead8e55019d89d93d85dadf60",
        "e9e6ef14f25ea3e772f363539791794dc248f208",
        "78c07d1ffd4b1ff649dff480c46da1ba6bf6acd6",
        "49babb5a1e6a0c5f188c2ae62b93b51cdfd63e45",
        "46b5551ba403d6152a7a6eca122e08728d6c8c66",
        "3daa7be6cf69d9309ad990442e83bf25094f9b22",
        "992c96b09a3d8ea0b37f5dc12e5347a44d93909d",
        "95553a6ff11176c18e71344e89d116b06fd6f753",
        "c7dc9d189c1715465a31a06ddbc008585e0c20be",
        "c87766d572855e9461c4ecd453db5d1cbab6119e",
        "dad0f8d619e548e04f21fb48d50be5034df3adae",
        "6306ba3bf1f563b284bed52d305fce615c6664d9",
      ],
    },
    {
      purpose: "renew",
      shas: [
        "d369105152a52ecf39a7c7c72147ac28e844cc78",
        "2298b02cc67a89f2a638e47503db3675c73d77f5",
        "935362a31ac5b3d6f7c5c3f1e26d9a012f87f2bd",
        "a037e37e96d5a4a94ecf9120229bd703af1cd7f4",
      ],
    },
    {
      purpose: "release",
      shas: [
        "38060fab26b0e7c5982a5cfd7ad542e44d3da19b",
        "47aed1b8133417c9bc009ffc08602e37ed4a1bb3",
        "d1ddef65ad80886b5d36e023c99930044ddd653a",
        "367f80bd2e300e411fb0936d9b601e5bcb3fd4b6",
        "71ed11d4e4818119ac560b3d670a7f08256afc46",
        "3ca5f24bcd95530e37030688932ebf497f7f1830",
        "2c474b1b4951ae6dacbb79f7a9d82b3788c774be",
        "13ccae82c8b67bc6bca32ee3ed6c2c96ce866a54",
        "5088a04fb08aa002f465f0f90b35ed8da9b27a3c",
        "9f004091f2597ace3c2e75f8b32c7adf985f412e",
        "d996ebf04d1309d55801b1d5b7f80d5c9d885cce",
        "605e338249a7a1d40df83b04f7658354f883b41b",
        "4ce079451bee2993ce00c8a4e205b536c6ccad67",
        "cf3ab77b1c0ae1226ae0e06e5cb18ee75f56c96b",
        "6e1b10e11ac0a3ed8e902562ecd32ce01b553039",
        "27dbe744e95c1d854a7f556cc6817030de2d0d01",
        "ae27582488dd01f4e238cc0733a12146d410eb44",
        "6883802454c09d455e3234c8b01549adf1fb8b4c",
        "51b433c3cc9a6ca991b3aefec63d23490c246318",
        "73ac2729af29ea9a975f95e8097f7ee9a74cce3d",
        "21f5fb0f8ddfa9be5c3e0c9757c128796add75c6",
        "2e2cb2a3b13e2e80e4236ef6a25beaf365dba608",
      ],
    },
    {
      purpose: "inspect",
      shas: [
        "b9e070cb84c0ed3944b58dcb4ddf45af7adeb9c8",
        "25ede9b3422ba7c8d75cc43d73a4d90331598aa0",
        "f4188ee62115cfd11dd954220e955a0217a5ea28",
        "26b3972b2c9e617556282f404cb79709d746a713",
        "e242db5c1c68811b0d26a41937dcf22415b6d872",
        "6f0b0be79a0c146c778cb14f40c10eb5b706e574",
        "8be95cb5221cc7ee883cacb8859a8b32ef501a0e",
        "8ad44f1ba014938c20da38206b6d496c85ec1aed",
      ],
    },
    {
      purpose: "configure",
      shas: [
        "2a52d54a6f35bc8af5e84a2930b2ca1aa2a15892",
        "494d8561fee0cdb033f6c28d74c052c52189a578",
        "241ce4e87e652b4f9b39d33cbcd7df9ee8ed906c",
        "ec6fb1cd5f66817424e8fe70fee7929391b7c6f0",
        "38bf99884eb94708a40a9aabacb15b4c5f16e804",
        "98238d408c6755085344670d3a2ddaa55cf177a9",
      ],
    },
  ],
  acquirePatterns: [
    { ...ARGUMENTS, mode: "shared", needs: [/'mode','read'\)/] },
    { ...ARGUMENTS, mode: "exclusive", needs: [/'hexists'/] },
  ],
  upkeepPatterns: [
    {
      purpose: "release",
      needs: [
        /'hexists',keys\[1\],argv\[3\]\)==0\) then return nil; ?end; ?local counter=/,
        /'hincrby',keys\[1\],argv\[3\],-1\)/,
      ],
      ttl: ARGUMENTS.ttl,
    },
  ],
  companions: [
    // The lease of one hold of a reader.
    { kind: "key", template: "<tagged>:<part>:<part>:rwlock_timeout:<part>" },
    { kind: "key", template: "redisson_unlock_latch:<tagged>:<part>" },
    { kind: "key", template: "redisson_lock_token:<tagged>" },
    // The waiters of a fair lock.
    { kind: "key", template: "redisson_lock_queue:<tagged>" },
    { kind: "key", template: "redisson_lock_timeout:<tagged>" },
    { kind: "key", template: "redisson_lock_alive:<tagged>" },
    // The permits of RPermitExpirableSemaphore.
    { kind: "key", template: "<tagged>:timeout", isAmbiguous: true },
    { kind: "channel", template: "redisson_lock__channel:<tagged>" },
    { kind: "channel", template: "redisson_lock__channel:<tagged>:<part>:<part>" },
    { kind: "channel", template: "redisson_rwlock:<tagged>" },
    { kind: "channel", template: "redisson_sc:<tagged>" },
    { kind: "channel", template: "redisson_countdownlatch__channel__{<name>}" },
  ],
  bookkeeping: [
    { kind: "marker", names: /^redisson_unlock_latch:|:rwlock_timeout:\d+$/ },
    { kind: "latch", names: /^redisson_unlock_latch:/ },
    { kind: "waiters", names: /^redisson_lock_(?:queue|timeout):/ },
    { kind: "waiters", names: /^redisson_lock_alive:/, level: FEATURES.newerLibraries },
    { kind: "collection", names: /^redisson_lock_timeout:/ },
    { kind: "collection", names: /^redisson_lock_alive:/, level: FEATURES.newerLibraries },
    { kind: "counter-channel", names: /^redisson_(?:sc:|countdownlatch__channel__)/ },
  ],
  dataKeys: /redisson__/,
  // A client ID and a thread ID. Reactive code uses a random number for the latter, which may be negative.
  owner: /^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}:-?\d+(?::write)?$/,
  dividesBatches: true,
  // Semaphores, latches and the faster multi-lock.
  hidesOwners: true,
  endings: ["remove", "return"],
};
