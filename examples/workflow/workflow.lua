#!lua name=workflow
-- Durable workflows: docs/recipes/workflow.md. Times are in milliseconds. Every function takes four keys:
--   jobs  hash: "job:ID" is the job's record, "data:ID" its opaque data, "claim:REQUEST" the ID that a request claimed
--   due   sorted set: a waiting job by its start time, a running job by its deadline
--   dead  sorted set: dead letters by the time of their last failure
--   wake  list of at most one element, on which idle workers block
local MAX_NUMBER = 1e12 -- 31 years; cjson keeps 14 digits
local MAX_BACKOFF = 3600 * 1000
local MAX_BATCH = 1000 -- dead letters in a reply, writes of a step, arguments of a write
local MAX_TIMEOUTS = 100 -- that one claim processes

local function check(condition, message)
  if not condition then error({err = 'ERR workflow: ' .. message}) end
end

local function integer(text, name, min, max)
  local n = text and text:match('^%d+$') and tonumber(text)
  max = max or MAX_NUMBER
  check(n and n >= min and n <= max, string.format('%s must be an integer from %d to %d', name, min, max))
  return n
end

local function read(q, id)
  local record = redis.call('HGET', q.jobs, 'job:' .. id)
  return record and cjson.decode(record)
end

-- Returns the job if the token is that of its current attempt. This check fences workers that were presumed dead.
local function held(q, id, token)
  local job = read(q, id)
  return job and job.token == token and job
end

local function describe(q, job)
  return {cjson.encode(job), redis.call('HGET', q.jobs, 'data:' .. job.id)}
end

local function save(q, job, state, delay)
  if state ~= 'running' and job.request then
    redis.call('HDEL', q.jobs, 'claim:' .. job.request)
    job.request, job.token = nil, nil
  end
  if job.state == 'dead' then redis.call('ZREM', q.dead, job.id) end
  job.state, job.due = state, delay and q.now + delay
  redis.call('HSET', q.jobs, 'job:' .. job.id, cjson.encode(job))
  if job.due then
    redis.call('ZADD', q.due, job.due, job.id)
    if redis.call('LLEN', q.wake) == 0 then redis.call('RPUSH', q.wake, 1) end
  else
    redis.call('ZREM', q.due, job.id)
    if state == 'dead' then
      redis.call('ZADD', q.dead, q.now, job.id)
    else
      redis.call('HPEXPIRE', q.jobs, job.keep, 'FIELDS', 2, 'job:' .. job.id, 'data:' .. job.id)
    end
  end
  return 1
end

local function fail(q, job, reason)
  job.error = reason
  if job.attempt >= job.attempts then return save(q, job, 'dead') end
  local backoff = math.min(job.backoff * 2 ^ math.min(job.attempt - 1, 32), MAX_BACKOFF)
  return save(q, job, 'waiting', math.floor(backoff * (1 + math.random() / 2)))
end

-- `usage` names the required arguments. The function receives the keys and the time, and then those arguments.
local function register(name, usage, flags, body)
  local _, count = usage:gsub('%S+', '')
  redis.register_function{function_name = name, description = usage, flags = flags, callback = function(keys, args)
    check(#keys >= 4 and #args >= count, name .. ' takes the keys jobs due dead wake and the arguments ' .. usage)
    local time = redis.call('TIME')
    local q = {jobs = keys[1], due = keys[2], dead = keys[3], wake = keys[4], keys = keys, args = args,
               now = time[1] * 1000 + math.floor(time[2] / 1000)}
    return body(q, unpack(args, 1, count))
  end}
end

-- Returns 1, or 0 if a job with this ID exists.
register('workflow_submit', 'id step data delay attempts backoff keep', {},
function(q, id, step, data, delay, attempts, backoff, keep)
  check(id ~= '' and step ~= '', 'id and step must not be empty')
  local job = {id = id, step = step, attempt = 0, claims = 0, attempts = integer(attempts, 'attempts', 1),
               backoff = integer(backoff, 'backoff', 0, MAX_BACKOFF), keep = integer(keep, 'keep', 1)}
  delay = integer(delay, 'delay', 0)
  if read(q, id) then return 0 end
  redis.call('HSET', q.jobs, 'data:' .. id, data)
  return save(q, job, 'waiting', delay)
end)

-- Starts an attempt and returns {record, data}, or returns the time until a job is due (-1: there is none).
-- `request` is a random string. Repeating it returns the same attempt, so that a lost reply does not use one up.
register('workflow_claim', 'request timeout', {}, function(q, request, timeout)
  timeout = integer(timeout, 'timeout', 1)
  local claimed = redis.call('HGET', q.jobs, 'claim:' .. request)
  if claimed then
    local job = read(q, claimed)
    save(q, job, 'running', timeout)
    return describe(q, job)
  end
  for _ = 1, MAX_TIMEOUTS do
    local id, due = unpack(redis.call('ZRANGE', q.due, 0, 0, 'WITHSCORES'))
    if not id then return -1 end
    if tonumber(due) > q.now then return due - q.now end
    local job = read(q, id)
    if not job then -- the hash was deleted or evicted
      redis.call('ZREM', q.due, id)
    elseif job.state == 'running' then
      fail(q, job, 'timed out')
    else
      -- The attempt is counted now, because a step that kills its worker reports no failure.
      job.attempt, job.claims = job.attempt + 1, job.claims + 1
      job.request, job.token = request, request .. ':' .. job.claims
      redis.call('HSET', q.jobs, 'claim:' .. request, id)
      save(q, job, 'running', timeout)
      return describe(q, job)
    end
  end
  return 0
end)

-- Runs the step's writes and moves the job to the next step ('': it is done). An error rolls back both.
-- Each further key is one write, with the further arguments "command count argument...".
-- Like the next two functions, it returns 1, or 0 without any effect if the attempt has already ended.
register('workflow_commit', 'id token data next delay', {}, function(q, id, token, data, next_step, delay)
  delay = integer(delay, 'delay', 0)
  check(#q.keys - 4 <= MAX_BATCH, 'a step can have at most ' .. MAX_BATCH .. ' writes')
  local job = held(q, id, token)
  if not job then return 0 end
  local at = 6
  for i = 5, #q.keys do
    local last = at + 1 + integer(q.args[at + 1], 'the argument count of a write', 0, MAX_BATCH)
    check(last <= #q.args, 'a write has too few arguments')
    redis.call(q.args[at], q.keys[i], unpack(q.args, at + 2, last))
    at = last + 1
  end
  check(at > #q.args, 'a write has no key')
  redis.call('HSET', q.jobs, 'data:' .. id, data)
  job.attempt, job.error = 0, nil
  if next_step == '' then return save(q, job, 'done') end
  job.step = next_step
  return save(q, job, 'waiting', delay)
end)

register('workflow_fail', 'id token reason', {}, function(q, id, token, reason)
  local job = held(q, id, token)
  return job and fail(q, job, reason) or 0
end)

register('workflow_extend', 'id token timeout', {}, function(q, id, token, timeout)
  timeout = integer(timeout, 'timeout', 1)
  local job = held(q, id, token)
  return job and save(q, job, 'running', timeout) or 0
end)

-- Resumes a dead letter. `claims` is from its record, so that a repeated call does not resume it after another failure.
register('workflow_retry', 'id claims', {}, function(q, id, claims)
  claims = integer(claims, 'claims', 0)
  local job = read(q, id)
  if not job or job.state ~= 'dead' or job.claims ~= claims then return 0 end
  job.attempt = 0
  return save(q, job, 'waiting', 0)
end)

register('workflow_cancel', 'id', {}, function(q, id)
  local job = read(q, id)
  if not job or job.state == 'done' or job.state == 'canceled' then return 0 end
  return save(q, job, 'canceled')
end)

register('workflow_inspect', 'id', {'no-writes'}, function(q, id)
  local job = read(q, id)
  return job and describe(q, job)
end)

-- Returns the IDs of dead letters, oldest first.
register('workflow_dead', 'offset count', {'no-writes'}, function(q, offset, count)
  offset = integer(offset, 'offset', 0)
  return redis.call('ZRANGE', q.dead, offset, offset + integer(count, 'count', 1, MAX_BATCH) - 1)
end)
