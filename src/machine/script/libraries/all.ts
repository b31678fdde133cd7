/** Lists the descriptions of all libraries. */
import { bullMq } from "./bullmq.ts";
import { celery } from "./celery.ts";
import { common } from "./common.ts";
import { goZero } from "./go-zero.ts";
import { huey } from "./huey.ts";
import type { Library } from "./library.ts";
import { pottery } from "./pottery.ts";
import { pythonRedisLock } from "./python-redis-lock.ts";
import { redisPy } from "./redis-py.ts";
import { redisSemaphore } from "./redis-semaphore.ts";
import { redislock } from "./redislock.ts";
import { redisson } from "./redisson.ts";
import { redlock } from "./redlock.ts";
import { redlockRb } from "./redlock-rb.ts";
import { redsync } from "./redsync.ts";
import { rslock } from "./rslock.ts";
import { rueidislock } from "./rueidislock.ts";
import { shedLock } from "./shedlock.ts";
import { spring } from "./spring.ts";
import { symfony } from "./symfony.ts";

/** Patterns are tried in this order. */
export const LIBRARIES: readonly Library[] = [
  redisson,
  symfony,
  redisSemaphore,
  redisPy,
  redlock,
  redlockRb,
  redsync,
  rslock,
  spring,
  goZero,
  pythonRedisLock,
  shedLock,
  huey,
  pottery,
  rueidislock,
  redislock,
  celery,
  bullMq,
  common,
];
