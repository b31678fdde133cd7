/**
 * Recognises the scripts that may renew or release a lock, which a throttled tenant can still run. The test is generous,
 * so that it covers every library, and what it grants must therefore be limited. Changing it needs a feature level.
 */

/** The longest known lock script has about 3 KB. */
const SCRIPT_BYTES_MAX = 8 * 1024;

const LOCK_COMMAND =
  /["'](?:del|delex|unlink|h?p?expire(?:at)?|[hp]?setex|px|ex|hdel|srem|zrem|zadd|incrby|lock\.renew|lock\.release)["']/i;

export function isLockScript(body: string): boolean {
  return body.length <= SCRIPT_BYTES_MAX && /KEYS|ARGV/.test(body) && LOCK_COMMAND.test(body);
}
