<?php
// Takes Symfony Lock through each of its operations: `walk.php PORT`.

require 'Symfony/Component/Cache/autoload.php';
require 'Symfony/Component/Lock/autoload.php';

use Symfony\Component\Cache\Adapter\RedisAdapter;
use Symfony\Component\Lock\Exception\LockConflictedException;
use Symfony\Component\Lock\LockFactory;
use Symfony\Component\Lock\SharedLockInterface;
use Symfony\Component\Lock\Store\RedisStore;

/** The store's default first lease is five minutes, whatever the lock's own TTL. */
const LEASE_S = 30;

// The lock's StoreFactory connects in the same way. Version 5.4 sends only the URL's password.
$redis = RedisAdapter::createConnection(getenv('REDIS_URL') ?: "redis://127.0.0.1:$argv[1]");
$factory = new LockFactory(new RedisStore($redis, LEASE_S));
$lock = fn (float $ttl = LEASE_S): SharedLockInterface => $factory->createLock('job', $ttl, false);

function step(string $title, bool $hasPassed): void
{
    echo ($hasPassed ? 'ok: ' : 'failed: ') . "$title\n";
    if (!$hasPassed) exit(1);
}

function isLost(SharedLockInterface $lock): bool
{
    try {
        $lock->refresh();
        return false;
    } catch (LockConflictedException $conflict) {
        return true;
    }
}

[$first, $second] = [$lock(), $lock()];
step('a free lock is granted', $first->acquire() && $first->isAcquired());
step('a held lock is refused', !$second->acquire() && !$second->acquireRead());
$first->refresh(2 * LEASE_S);
step('a refresh extends the lease', $redis->ttl('job') > LEASE_S);
$first->release();
step('a release frees the lock', !$first->isAcquired());
step('readers share the lock', $first->acquireRead() && $second->acquireRead());
$first->release();
$first->release();
step('a second release leaves the other reader', $second->isAcquired() && !$first->acquire());
step('the last reader may write', $second->acquire() && !$first->acquireRead());
$second->release();

$brief = $lock(1.5);
step('a waiter gets an expired lock', $brief->acquire() && $first->acquire(true));
step('an expired lock cannot be refreshed', isLost($brief));
$first->release();
