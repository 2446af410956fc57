<?php
// An application on phpredis' RedisCluster, which has no pipelines and no sharded pub/sub. It has only the mode
// `features` of applications.py, because version 5.3 crashes when it is redirected to a node that its map lacks.
$prefix = $argv[2];
$nodes = array_map(fn($port) => "127.0.0.1:$port", array_slice($argv, 4));
[$username, $password, $caFile] = array_map('getenv', ['APP_USER', 'APP_PASSWORD', 'APP_CA']);
$keys = array_map(fn($number) => "$prefix:$number", range(0, 99));

$client = new RedisCluster(null, $nodes, 10, 10, false,
    $username ? [$username, $password] : null, $caFile ? ['cafile' => $caFile] : null);

function expect($found, $expected) {
    if ($found !== $expected) throw new Exception(json_encode([$found, $expected]));
}

foreach ($keys as $key) {
    expect($client->incr($key), 1);
    expect($client->multi()->incr($key)->incr($key)->exec(), [2, 3]);
    expect($client->eval("return redis.call('incr', KEYS[1])", [$key], 1), 4);
}
$found = [];
foreach ($client->_masters() as $master) {
    for ($cursor = null; $cursor !== 0;) array_push($found, ...$client->scan($cursor, $master, "$prefix:*", 100) ?: []);
}
natsort($found);
expect(array_values($found), $keys);
