<?php
// Laravel's queue moves all delayed jobs that are due in one script.

require 'Illuminate/Queue/autoload.php';
require 'Illuminate/Redis/autoload.php';

$count = (int) round(3000 * (getenv('CHAINRING_SIZE') ?: 1));
$container = new Illuminate\Container\Container();
['host' => $host, 'port' => $port] = parse_url($argv[1]);
$servers = ['default' => compact('host', 'port')];
$redis = new Illuminate\Redis\RedisManager($container, 'phpredis', $servers);
$queue = new Illuminate\Queue\RedisQueue($redis);
$queue->setContainer($container);

for ($number = 0; $number < $count; $number++) {
    $queue->later(-1, 'Mail', str_repeat('m', 1000));
}
if ($queue->pop() === null || $redis->llen('queues:default') !== $count - 1) {
    throw new RuntimeException('the due jobs were not queued');
}
