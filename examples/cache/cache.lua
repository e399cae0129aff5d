#!lua name=cache
-- The shared layer of a cache. Every function is safe to repeat.
--
-- The functions for an entry take three keys:
--   value    a string: the cached value
--   loader   a string: the token of the only load that may store a value
--   writers  a sorted set: the tokens of the writes in progress, with their deadlines

local STALE_IDS = 100      -- the number of stale entries that the report lists
local BATCH_MS = 3600000   -- how long a repeated batch of counts is recognized
local LAYERS = {['local,shared'] = true, shared = true, none = true}

local function check(condition, message)
  if not condition then error({err = 'ERR ' .. message}) end
end

local function milliseconds(text)
  check(text:match('^[1-9]%d*$') and #text <= 12, 'a duration must be a positive number of milliseconds')
  return tonumber(text)
end

local function now()
  local time = redis.call('TIME')
  return time[1] * 1000 + math.floor(time[2] / 1000)
end

local function register(name, key_count, arg_count, usage, flags, callback)
  redis.register_function{function_name = name, flags = flags, description = usage, callback = function(keys, args)
    check(#keys == key_count and #args == arg_count, 'usage: FCALL ' .. name .. ' ' .. key_count .. ' ' .. usage)
    return callback(keys, args)
  end}
end

-- Returns {'hit', value}, {'load'} (load, then call cache_fill), {'wait', token of the loader}, or {'bypass'} (a write
-- is in progress: read the source and store nothing).
register('cache_claim', 3, 2, 'value loader writers token load-ms', {}, function(keys, args)
  local duration = milliseconds(args[2])
  local value = redis.call('GET', keys[1])
  if value then return {'hit', value} end
  if redis.call('ZCOUNT', keys[3], now(), '+inf') > 0 then return {'bypass'} end
  local loader = redis.call('SET', keys[2], args[1], 'NX', 'GET', 'PX', duration)
  if loader and loader ~= args[1] then return {'wait', loader} end
  return {'load'}
end)

-- Stores the value and returns 1, unless the claim has expired or a write has revoked it.
register('cache_fill', 3, 3, 'value loader writers token ttl-ms data', {}, function(keys, args)
  local duration = milliseconds(args[2])
  if redis.call('DELIFEQ', keys[2], args[1]) == 0 then return 0 end
  redis.call('SET', keys[1], args[3], 'PX', duration)
  return 1
end)

-- Precedes a write to the source. Nothing is cached until cache_end_write or the deadline, so a writer that dies in
-- between leaves no stale value.
register('cache_begin_write', 3, 2, 'value loader writers token write-ms', {'allow-oom'}, function(keys, args)
  local duration = milliseconds(args[2])
  redis.call('DEL', keys[1], keys[2])
  redis.call('ZREMRANGEBYSCORE', keys[3], '-inf', now() - 1)
  redis.call('ZADD', keys[3], now() + duration, args[1])
  if redis.call('PTTL', keys[3]) < duration then redis.call('PEXPIRE', keys[3], duration) end
  return 1
end)

-- Follows a write to the source. It invalidates again, because the write may have exceeded its deadline.
register('cache_end_write', 3, 1, 'value loader writers token', {'allow-oom'}, function(keys, args)
  redis.call('DEL', keys[1], keys[2])
  redis.call('ZREM', keys[3], args[1])
  return 1
end)

-- Sets the layers that all processes read, and the fraction of answers that they compare with the source.
register('cache_configure', 1, 2, 'settings layers sample', {'allow-oom'}, function(keys, args)
  local sample = tonumber(args[2])
  check(LAYERS[args[1]], 'layers must be "local,shared", "shared" or "none"')
  check(sample and sample >= 0 and sample <= 1, 'sample must be a number from 0 to 1')
  redis.call('HSET', keys[1], 'layers', args[1], 'sample', sample)
  return 1
end)

-- Adds a process's counts (a JSON object) and stale IDs (a JSON array) to the report, once per batch number.
register('cache_record', 3, 3, 'report stale last-batch number counts ids', {}, function(keys, args)
  local number = tonumber(args[1])
  check(number, 'the batch number must be a number')
  if number <= tonumber(redis.call('GET', keys[3]) or 0) then return 0 end
  redis.call('SET', keys[3], number, 'PX', BATCH_MS)
  for field, count in pairs(cjson.decode(args[2])) do redis.call('HINCRBY', keys[1], field, count) end
  for _, id in ipairs(cjson.decode(args[3])) do redis.call('ZADD', keys[2], now(), id) end
  redis.call('ZREMRANGEBYRANK', keys[2], 0, -STALE_IDS - 1)
  return 1
end)
