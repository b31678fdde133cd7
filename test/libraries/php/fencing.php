<?php
// The program that `../fencing.ts` describes, for Symfony Lock: `fencing.php PORT`. Each worker is a process.

require 'Symfony/Component/Lock/autoload.php';

use Symfony\Component\Lock\Key;
use Symfony\Component\Lock\LockFactory;
use Symfony\Component\Lock\Store\RedisStore;

const WRITERS = 3;
const READERS = 2;
const GRANTS_PER_WORKER = 220;
const DURATION_S = 15;

function connect(): Redis
{
    $redis = new Redis();
    $redis->connect('127.0.0.1', (int) $GLOBALS['argv'][1], 30);
    return $redis;
}

/** Runs `$work` in a child process, and returns its id. */
function spawn(callable $work): int
{
    $child = pcntl_fork();
    if ($child > 0) return $child;
    $work();
    exit(0);
}

function await(int $child): void
{
    pcntl_waitpid($child, $status);
    if ($status !== 0) exit(1);
}

function work(bool $reads): void
{
    $end = microtime(true) + DURATION_S;
    $redis = null;
    for ($grants = 0; $grants < GRANTS_PER_WORKER || microtime(true) < $end; usleep(5_000)) {
        try {
            if ($redis === null) {
                $redis = connect();
                $factory = new LockFactory(new RedisStore($redis, 5));
            }
            $key = new Key('contended');
            $lock = $factory->createLockFromKey($key, 5, false);
            if (!($reads ? $lock->acquireRead() : $lock->acquire())) continue;
            $token = $redis->rawCommand('LOCK.TOKEN', (string) $key, 'OWNER', $key->getState(RedisStore::class));
            if (is_string($token)) {
                echo ($reads ? 'shared token ' : 'token ') . $token . "\n";
                $grants += 1;
            }
            $lock->release();
        } catch (Exception $interrupted) {
            // A failover can interrupt any call. The lease then frees the lock.
            $redis = null;
            usleep(100_000);
        }
    }
}

$key = new Key('broken');
(new LockFactory(new RedisStore(connect())))->createLockFromKey($key, 600, false)->acquire(true);
$waiter = spawn(function () {
    $lock = (new LockFactory(new RedisStore(connect())))->createLock('broken', 600);
    $lock->acquire(true);
    $lock->release();
});
echo 'holding broken ' . $key->getState(RedisStore::class) . "\n";
await($waiter);
echo "granted\n";

$workers = array_map(fn (int $index) => spawn(fn () => work($index > WRITERS)), range(1, WRITERS + READERS));
array_map('await', $workers);
