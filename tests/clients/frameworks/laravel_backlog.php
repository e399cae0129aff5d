<?php
// Before each pop, Laravel's queue moves all delayed jobs that are due in one script, which also returns them.
// Usage: php laravel_backlog.php PORT JOBS
require 'Illuminate/Queue/autoload.php';
require 'Illuminate/Redis/autoload.php';

[$port, $backlog] = array_map('intval', array_slice($argv, 1));

function expect($what, $found, $expected)
{
    if ($found !== $expected) {
        throw new Exception("$what: " . var_export($found, true) . ' instead of ' . var_export($expected, true));
    }
}

$container = new Illuminate\Container\Container();
$server = ['host' => '127.0.0.1', 'port' => $port, 'read_timeout' => 240];
$manager = new Illuminate\Redis\RedisManager($container, 'phpredis', ['default' => $server]);
$redis = $manager->connection();
$queue = new Illuminate\Queue\RedisQueue($manager);
$queue->setContainer($container);

// The backlog consists of copies of a real job of about 800 bytes, each with an id of its own.
$data = ['text' => str_repeat('x', 550)];
$id = $queue->later(3600, 'SendMail', $data);
$redis->eval(<<<'LUA'
    local job = redis.call('ZRANGE', KEYS[1], 0, 0)[1]
    local from, to = job:find(ARGV[1], 1, true)
    local before, after = job:sub(1, from - 1), job:sub(to + 1)
    for i = 1, ARGV[2] do redis.call('ZADD', KEYS[1], i, before .. string.format('%032d', i) .. after) end
    LUA, 1, 'queues:default:delayed', $id, $backlog);
expect('jobs', $queue->size(), $backlog + 1);

$job = $queue->pop();
expect('the first job', [(int) $job?->getJobId(), $job?->payload()['data']], [1, $data]);
$job->delete();
expect('jobs that are ready', $redis->llen('queues:default'), $backlog - 1);
expect('jobs that were cleared', $queue->clear('default'), $backlog);
