# Sidekiq moves one scheduled job with each call of its script, so the size of the backlog must not matter.
# Usage: ruby sidekiq_backlog.rb PORT JOBS
require "sidekiq"
require "sidekiq/api"
require "sidekiq/scheduled"

port, backlog = ARGV.map(&:to_i)
MOVED = 200
Sidekiq.redis = {url: "redis://127.0.0.1:#{port}", network_timeout: 240}

# The backlog consists of copies of a real job, all of them due.
jid = Sidekiq::Client.push("class" => "Mail", "args" => ["ann"], "at" => Time.now.to_f + 3600)
Sidekiq.redis { |redis| redis.eval(<<~LUA, argv: [jid, backlog]) }
  local job = redis.call('ZRANGE', 'schedule', 0, 0)[1]
  local from, to = job:find(ARGV[1], 1, true)
  for i = 1, ARGV[2] do redis.call('ZADD', 'schedule', i, job:sub(1, from - 1) .. i .. job:sub(to + 1)) end
LUA

class StopAfter
  def initialize(scheduler)
    @scheduler = scheduler
  end

  def call(_class, job, _queue, _pool)
    @scheduler.terminate if job["jid"].to_i == MOVED
    yield
  end
end

scheduler = Sidekiq::Scheduled::Enq.new
Sidekiq.client_middleware { |chain| chain.add(StopAfter, scheduler) }
scheduler.enqueue_jobs
found = [Sidekiq::Queue.new.size, Sidekiq::ScheduledSet.new.size]
raise "queued and scheduled jobs: #{found}" unless found == [MOVED, backlog + 1 - MOVED]
