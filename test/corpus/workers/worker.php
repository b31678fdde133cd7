<?php
// The PHP subjects of the corpus: `worker.php NAME PORT`. See ../README.md for the protocol.

use Symfony\Component\Lock\Exception\LockReleasingException;
use Symfony\Component\Lock\LockFactory;
use Symfony\Component\Lock\Store\RedisStore;

[, $subject, $port] = $argv;

/** A subject returns null if it is refused, and otherwise its ways to renew and to release. */
function symfony(int $port, string $method): Closure
{
    require 'Symfony/Component/Lock/autoload.php';
    $redis = new Redis();
    $redis->connect('127.0.0.1', $port, 30);
    return function (string $name, int $lease) use ($redis, $method): ?array {
        // The store's first lease is five minutes by default, whatever the lock's own TTL.
        $lock = (new LockFactory(new RedisStore($redis, $lease)))->createLock($name, $lease, false);
        if (!$lock->$method()) return null;
        return [fn () => $lock->refresh(), function () use ($lock) {
            try {
                $lock->release();
            } catch (LockReleasingException $lost) {
            }
        }];
    };
}

function laravel(int $port, string $subject): Closure
{
    require 'Illuminate/autoload.php';
    $app = new Illuminate\Foundation\Application(getcwd());
    $app->instance('config', new Illuminate\Config\Repository([
        'database' => ['redis' => ['client' => 'phpredis', 'default' => ['host' => '127.0.0.1', 'port' => $port]]],
        'cache' => ['default' => 'redis', 'prefix' => 'laravel_cache', 'stores' => ['redis' => ['driver' => 'redis']]],
    ]));
    $app->register(Illuminate\Redis\RedisServiceProvider::class);
    $app->register(Illuminate\Cache\CacheServiceProvider::class);
    $cache = $app['cache']->store();
    $limiter = new Illuminate\Cache\RateLimiter($cache);
    return fn (string $name, int $lease): ?array => match ($subject) {
        'laravel-lock' => ($lock = $cache->lock($name, $lease))->get() ? [null, fn () => $lock->release()] : null,
        // The worker that has run a unique job releases the lock of its dispatcher.
        'laravel-lock-without-a-lease' =>
            $cache->lock($name)->get() ? [null, fn () => $cache->lock($name)->forceRelease()] : null,
        'laravel-cache' => $cache->remember($name, $lease, fn () => uniqid('s3cret-'))
            ? [null, fn () => $cache->forget($name)] : null,
        'laravel-rate-limiter' => $limiter->attempt($name, 1, fn () => true, $lease) ? [null, fn () => null] : null,
    };
}

$acquire = match ($subject) {
    'symfony-lock-lock' => symfony((int) $port, 'acquire'),
    'symfony-lock-read-lock' => symfony((int) $port, 'acquireRead'),
    default => laravel((int) $port, $subject),
};
[$renew, $release] = [null, null];
echo "=ready\n";
while (($line = fgets(STDIN)) !== false) {
    [$verb, $name, $leaseMs] = explode(' ', trim($line));
    $result = 'true';
    if ($verb === 'acquire') {
        $hold = $acquire($name, intdiv((int) $leaseMs, 1000));
        if ($hold === null) $result = 'false';
        else [$renew, $release] = $hold;
    } elseif ($verb === 'renew') {
        if ($renew === null) $result = 'none';
        else $renew();
    } elseif ($release !== null) {
        $release();
        $release = null;
    }
    echo "=$result\n";
}
