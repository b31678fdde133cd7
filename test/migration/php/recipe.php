<?php
// Runs the manual's connection for Laravel, which is in the file `recipe`.

use Illuminate\Support\Facades\Cache;

require 'Illuminate/autoload.php';

$app = new Illuminate\Foundation\Application(getcwd());
$app->instance('config', new Illuminate\Config\Repository([
    'database' => ['redis' => [
        'client' => 'phpredis',
        'cache' => ['url' => getenv('REDIS_URL')],
        ...eval('return [' . file_get_contents('recipe') . '];'),
    ]],
    'cache' => [
        'default' => 'redis',
        'stores' => ['redis' => ['driver' => 'redis', 'connection' => 'cache', 'lock_connection' => 'locks']],
    ],
]));
$app->register(Illuminate\Redis\RedisServiceProvider::class);
$app->register(Illuminate\Cache\CacheServiceProvider::class);
Cache::setFacadeApplication($app);

$lock = Cache::lock('order:7', 600);
$steps = [
    $lock->get(),
    Cache::flush(),
    !Cache::lock('order:7', 600)->get(),
    $lock->release(),
    Cache::lock('order:7', 600)->get(),
    Cache::put('page', 'text', 600),
];
echo json_encode($steps), "\n";
exit(in_array(false, $steps) ? 1 : 0);
