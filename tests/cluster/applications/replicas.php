<?php
// Increments a key at the primary, and prints its value at a replica. The arguments are the library and the Sentinel ports.
$ports = array_slice($argv, 2);
$password = getenv("APP_PASSWORD");

function connect_to($host, $port, $password) {
    $client = new Redis();
    $client->connect($host, (int) $port);
    $client->auth($password);
    return $client;
}

if ($argv[1] === "predis") {
    require "Predis/autoload.php";
    $connect = fn() => new Predis\Client(array_map(fn($port) => "tcp://127.0.0.1:$port", $ports),
        ["replication" => "sentinel", "service" => "shop", "parameters" => ["password" => $password]]);
    $connect()->incr("runs");
    echo $connect()->get("runs");  // A client uses a replica until its first write.
} else {
    $sentinel = new RedisSentinel("127.0.0.1", (int) end($ports));
    [$host, $port] = $sentinel->getMasterAddrByName("shop");
    connect_to($host, $port, $password)->incr("runs");
    $replica = current(array_filter($sentinel->slaves("shop"), fn($one) => $one["flags"] === "slave"));
    echo connect_to($replica["ip"], $replica["port"], $password)->get("runs");
}
