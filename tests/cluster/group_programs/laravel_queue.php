<?php
// Laravel's queue. The producer uses phpredis on the first port, and the worker uses Predis on the second.
require 'Illuminate/Queue/autoload.php';
require 'Illuminate/Events/autoload.php';

use Illuminate\Queue\{Events, Worker, WorkerOptions};

[, $database, $name, $first, $second] = $argv;

function report(string $what, ...$results)
{
    echo $what, ' ', json_encode($results), "\n";
}

function manager(string $client, string $port, int $retry_after = 600)
{
    global $database, $name;
    $capsule = new Illuminate\Queue\Capsule\Manager();
    $app = $capsule->getContainer();
    $app['redis'] = new Illuminate\Redis\RedisManager($app, $client, ['default' => ['host' => '127.0.0.1'] + compact('port', 'database')]);
    $app[Illuminate\Contracts\Events\Dispatcher::class] = $GLOBALS['events'];
    $capsule->addConnection(['driver' => 'redis', 'queue' => $name, 'retry_after' => $retry_after, 'block_for' => 1]);
    return $capsule->getQueueManager();
}

class Mail
{
    public static $log = [];

    public function fire($job, $data)
    {
        if ($job->attempts() <= ($data['failures'] ?? 0)) throw new DomainException('on purpose');
        self::$log[] = $data['to'] . ' ' . $job->attempts();
        $job->delete();
    }
}

class Handler implements Illuminate\Contracts\Debug\ExceptionHandler
{
    public function report(Throwable $error)
    {
        if (!$error instanceof DomainException) exit((string) $error);
    }

    public function shouldReport(Throwable $error) {}
    public function render($request, Throwable $error) {}
    public function renderForConsole($output, Throwable $error) {}
}

function work(string $what, int $count)
{
    global $worker, $name;
    while (count(Mail::$log) < $count) $worker->runNextJob('default', "$name-high,$name", new WorkerOptions(sleep: 0, maxTries: 2));
    report($what, ...array_splice(Mail::$log, 0));
}

$events = new Illuminate\Events\Dispatcher();
$events->listen(Events\JobFailed::class, fn ($event) => Mail::$log[] = $event->exception->getMessage());
$queue = manager('phpredis', $first)->connection();
$worker = new Worker(manager('predis', $second), $events, new Handler(), fn () => false);

$queue->push(Mail::class, ['to' => 'ada']);
$queue->pushOn("$name-high", Mail::class, ['to' => 'urgent']);
$queue->later(1, Mail::class, ['to' => 'late']);
work('ran', 3);
$queue->pushOn("$name-high", Mail::class, ['to' => 'bob', 'failures' => 1]);
$queue->pushOn("$name-high", Mail::class, ['to' => 'eve', 'failures' => 2]);
work('retried', 2);
$queue->push(Mail::class, ['to' => 'abandoned']);
manager('phpredis', $first, retry_after: 1)->connection()->pop();
work('recovered', 1);

$queue->bulk(array_fill(0, 500, Mail::class));
for ($n = 0; $n < 250; $n++) $queue->later(-1, Mail::class);
$queue->pop();
report('cleared', $queue->size(), $queue->clear($name), $queue->size());

$funnel = fn ($inside) => $queue->getConnection()->funnel($name)->limit(2)->releaseAfter(600)->block(0)->then($inside, fn () => 'full');
report('funnel', $funnel(fn () => $funnel(fn () => $funnel(fn () => 'entered'))), $funnel(fn () => $funnel(fn () => 'entered')));
