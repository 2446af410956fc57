<?php
// Laravel's limit of five logins a minute, for somebody who tries twenty passwords: login.php CLIENT PORT

require "Illuminate/Redis/autoload.php";
require "Illuminate/Cache/autoload.php";

[, $client, $port] = $argv;
$redis = new Illuminate\Redis\RedisManager(null, $client, ["default" => ["host" => "127.0.0.1", "port" => $port]]);
$limiter = new Illuminate\Cache\RateLimiter(new Illuminate\Cache\Repository(new Illuminate\Cache\RedisStore($redis)));
for ($password = 1; $password <= 20; ++$password) {
    if ($limiter->tooManyAttempts($client, 5)) exit("locked out after " . ($password - 1) . "\n");
    $limiter->hit($client);
}
echo "everybody is let in\n";
