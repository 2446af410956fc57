<?php
// Serves one part of Laravel as the Program of lock_checks.py: laravel.php CLIENT PART PORT

require "Illuminate/Redis/autoload.php";
require "Illuminate/Cache/autoload.php";

[, $client, $part, $port] = $argv;
$redis = new Illuminate\Redis\RedisManager(null, $client, ["default" => ["host" => "127.0.0.1", "port" => $port]]);
$cache = new Illuminate\Cache\Repository(new Illuminate\Cache\RedisStore($redis));
$limiter = new Illuminate\Cache\RateLimiter($cache);
$held = new ArrayObject();

$parts = [
    "cache" => ["add" => $cache->add(...), "get" => $cache->get(...)],
    "lock" => [
        "acquire" => function ($name, $seconds) use ($cache, $held) {
            $lock = $cache->lock($name, $seconds);
            if (!$lock->get()) return false;
            $held[$name] = $lock;
            return true;
        },
        "wait" => function ($name, $seconds) use ($cache, $held) {
            $held[$name] = $cache->lock($name, $seconds)->betweenBlockedAttemptsSleepFor(5);
            return $held[$name]->block(60);
        },
        "release" => fn ($name) => $held[$name]->release(),
    ],
    "limiter" => [
        // The count decides, since a check before the hit would let concurrent requests pass, with Redis as well.
        "hit" => fn ($name, $limit, $seconds) => $limiter->hit($name, $seconds) <= $limit,
        "reset" => fn ($name) => $limiter->clear($name),
    ],
    "throttle" => [
        "hit" => fn ($name, $limit, $seconds) =>
            $redis->throttle($name)->allow($limit)->every($seconds)->block(0)->then(fn () => true, fn () => false),
    ],
];

while ($line = fgets(STDIN)) {
    $words = json_decode($line);
    echo json_encode($parts[$part][array_shift($words)](...$words)), "\n";
}
