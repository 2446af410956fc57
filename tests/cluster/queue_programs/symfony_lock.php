<?php
// Symfony's Lock with its Redis store. Two clients, each on its own port, compete for exclusive and shared locks.
require 'Symfony/Component/Lock/autoload.php';

use Symfony\Component\Lock\LockFactory;
use Symfony\Component\Lock\Store\RedisStore;

function lock(string $port, string $name, float $seconds = 600)
{
    $redis = new Redis();
    $redis->connect('127.0.0.1', (int) $port);
    return (new LockFactory(new RedisStore($redis)))->createLock($name, $seconds, false);
}

function report(string $what, bool ...$results)
{
    echo $what, ' ', json_encode($results), "\n";
}

[$first, $second] = [lock($argv[1], 'invoice'), lock($argv[2], 'invoice')];
report('exclusive', $first->acquire(), $second->acquire(), $second->acquireRead());
$first->refresh();
report('refreshed', $first->isAcquired(), $second->isAcquired());
$first->release();
report('shared', $second->acquireRead(), $first->acquireRead(), $first->acquire());
$second->release();
report('promoted', $first->acquire(), $second->acquireRead());
$first->release();

$abandoned = lock($argv[1], 'report');
$abandoned->acquire();
try {
    $abandoned->refresh(0.2);
} catch (Symfony\Component\Lock\Exception\LockExpiredException $late) {
    // On a busy machine, the shortened lock can expire before refresh() returns.
}
report('after expiry', lock($argv[2], 'report')->acquire(true), $abandoned->isAcquired());
