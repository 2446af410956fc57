<?php
// Symfony Messenger, with the sender on the first port and the workers on the second. It needs no hash tag.
require 'Symfony/Component/EventDispatcher/autoload.php';
require 'Symfony/Component/Messenger/autoload.php';
require_once 'Symfony/Contracts/Service/autoload.php';

use Symfony\Component\EventDispatcher\EventDispatcher;
use Symfony\Component\Messenger\{Envelope, MessageBus, Worker};
use Symfony\Component\Messenger\Bridge\Redis\Transport\{Connection, RedisTransport};
use Symfony\Component\Messenger\EventListener\{SendFailedMessageForRetryListener, SendFailedMessageToFailureTransportListener,
                                               StopWorkerOnMessageLimitListener};
use Symfony\Component\Messenger\Handler\HandlersLocator;
use Symfony\Component\Messenger\Middleware\HandleMessageMiddleware;
use Symfony\Component\Messenger\Retry\MultiplierRetryStrategy;
use Symfony\Component\Messenger\Stamp\DelayStamp;

class Services implements Psr\Container\ContainerInterface {
    use Symfony\Contracts\Service\ServiceLocatorTrait;
}

$open = fn ($port, $path, $options = []) => new RedisTransport(
    Connection::fromDsn("redis://127.0.0.1:$port/$path", $options + ['dbindex' => (int) $argv[1], 'delete_after_ack' => true]));
$mail = fn ($to, ...$stamps) => new Envelope((object) ['to' => $to], $stamps);
$report = fn ($what, ...$results) => print($what . ' ' . json_encode($results) . "\n");
[$sender, $receiver, $failed] = [$open($argv[3], 'mail/app/crashed'), $open($argv[4], 'mail/app/worker'), $open($argv[4], 'failed')];

// Runs a worker for `count` messages, and returns their recipients.
$work = function ($transport, $count) use ($failed) {
    $handled = [];
    $handler = function ($message) use (&$handled) {
        $handled[] = $message->to;
        if ($message->to === 'nobody') throw new RuntimeException('on purpose');
    };
    $only = fn ($service) => new Services(['mail' => fn () => $service]);
    $events = new EventDispatcher();
    $events->addSubscriber(new StopWorkerOnMessageLimitListener($count));
    $events->addSubscriber(new SendFailedMessageForRetryListener($only($transport), $only(new MultiplierRetryStrategy(2, 50))));
    $events->addSubscriber(new SendFailedMessageToFailureTransportListener($only($failed)));
    $bus = new MessageBus([new HandleMessageMiddleware(new HandlersLocator(['*' => [$handler]]))]);
    (new Worker(['mail' => $transport], $bus, $events))->run(['sleep' => 20000]);
    return $handled;
};

foreach ([$mail('late', new DelayStamp(200)), $mail('ada'), $mail('bob')] as $envelope) $sender->send($envelope);
$report('handled', ...$work($receiver, 3));

$sender->send($mail('nobody'));
$report('retried', count($work($receiver, 3)), $failed->get()[0]->getMessage()->to);

foreach (['restarted' => 'crashed', 'claimed' => 'rescuer'] as $how => $consumer) {
    $sender->send($mail('abandoned'));
    $sender->get();
    $report($how, ...$work($open($argv[4], "mail/app/$consumer", ['redeliver_timeout' => 1, 'claim_interval' => 50]), 1));
}

$shared = ['delete_after_ack' => false, 'delete_after_reject' => false, 'stream_max_entries' => 100];
$news = $open($argv[3], 'news/first', $shared);
foreach (range(1, 100) as $n) $news->send($mail($n));
$report('groups', ...array_map(fn ($group) => $work($open($argv[4], "news/$group", $shared), 100) === range(1, 100), ['first', 'second']));

$redis = new Redis();
$redis->connect('127.0.0.1', (int) $argv[3]);
$redis->select((int) $argv[1]);
$report('left', $redis->xLen('mail'), $redis->xPending('mail', 'app')[0], $redis->xLen('news'));
