#!lua name=registry
-- The instances and settings of one service, and a stream of their changes. Every function takes four keys:
--   instances  hash: name -> "lease address"
--   deadlines  sorted set: name -> the time at which its lease is expected to end. Only the lease itself decides
--   settings   hash: name -> value
--   changes    stream: previous ID, kind (up, down, set or unset), name, value. A position is an ID of this stream

local HISTORY = 10000 -- changes that are kept
local BATCH = 100 -- changes that one call returns, or instances that it expires
local SETTINGS_MAX = 1000
local BYTES_MAX = {name = 256, address = 1024, value = 65536, lease = 19, position = 41}
local PATTERNS = {name = '.', lease = '^[1-9]%d*$', position = '^%d+%-%d+$'}

local function fail(message)
  error(redis.error_reply(message))
end

local function now_ms()
  local time = redis.call('TIME')
  return time[1] * 1000 + math.floor(time[2] / 1000)
end

-- Returns nil if the lease has ended.
local function remaining_ms(lease)
  local info = redis.call('HF.LEASE', 'INFO', lease, 'COUNT', 0)
  return info and info[6] or nil
end

local function parse(instance)
  return string.match(instance or '', '^(%d+) (.*)$')
end

local function last_position(k)
  local last = redis.call('XREVRANGE', k.changes, '+', '-', 'COUNT', 1)[1]
  return last and last[1] or '0-0'
end

local function record(k, kind, name, value)
  redis.call('XADD', k.changes, 'MAXLEN', HISTORY, '*',
             'previous', last_position(k), 'kind', kind, 'name', name, 'value', value)
end

-- Removes the instance if its lease has ended. Otherwise returns its lease and address.
local function check(k, name)
  local lease, address = parse(redis.call('HGET', k.instances, name))
  local remaining = lease and remaining_ms(lease)
  if remaining then
    redis.call('ZADD', k.deadlines, now_ms() + remaining, name)
    return lease, address
  end
  redis.call('ZREM', k.deadlines, name)
  if lease then
    redis.call('HDEL', k.instances, name)
    record(k, 'down', name, address)
  end
end

local function expire(k)
  local due = redis.call('ZRANGEBYSCORE', k.deadlines, '-inf', now_ms(), 'LIMIT', 0, BATCH)
  for _, name in ipairs(due) do
    check(k, name)
  end
  return #due == BATCH and 1 or 0
end

local function define(name, parameters, flags, body)
  redis.register_function{function_name = name, flags = flags, callback = function(keys, args)
    if #keys ~= 4 or #args ~= #parameters then
      fail('ERR usage: ' .. name .. ' 4 instances deadlines settings changes ' .. table.concat(parameters, ' '))
    end
    for i, parameter in ipairs(parameters) do
      if #args[i] > BYTES_MAX[parameter] then
        fail('ERR the ' .. parameter .. ' is longer than ' .. BYTES_MAX[parameter] .. ' bytes')
      elseif not string.find(args[i], PATTERNS[parameter] or '') then
        fail('ERR invalid ' .. parameter)
      end
    end
    return body({instances = keys[1], deadlines = keys[2], settings = keys[3], changes = keys[4]}, unpack(args))
  end}
end

-- Renews the lease, and registers the instance if necessary. Returns "up", "expired" (grant a new lease), or "taken"
-- (another lease holds the name).
define('registry_renew', {'name', 'lease', 'address'}, {'allow-oom'}, function(k, name, lease, address)
  expire(k)
  if not remaining_ms(lease) then
    return 'expired'
  end
  local ttl_ms = redis.call('HF.LEASE', 'KEEPALIVE', lease)
  local holder, registered = check(k, name)
  if not holder then
    redis.call('HSET', k.instances, name, lease .. ' ' .. address)
    redis.call('ZADD', k.deadlines, now_ms() + ttl_ms, name)
    record(k, 'up', name, address)
  elseif holder ~= lease then
    return 'taken'
  elseif registered ~= address then
    fail('ERR the instance is registered with another address: leave first')
  end
  return 'up'
end)

-- Revokes the lease, so a delayed renewal cannot register the instance again.
define('registry_leave', {'name', 'lease'}, {'allow-oom'}, function(k, name, lease)
  redis.call('HF.LEASE', 'REVOKE', lease)
  check(k, name)
end)

-- Records ended leases. Returns 1 if there may be more.
define('registry_expire', {}, {'allow-oom'}, expire)

-- Returns name, address, ... of the instances whose lease has not ended, whether or not the end has been recorded.
define('registry_lookup', {}, {'no-writes'}, function(k)
  local all, live = redis.call('HGETALL', k.instances), {}
  for i = 1, #all, 2 do
    local lease, address = parse(all[i + 1])
    if remaining_ms(lease) then
      table.insert(live, all[i])
      table.insert(live, address)
    end
  end
  return live
end)

-- Send registry_set and registry_unset through HF.ONCE: a retry could otherwise undo another client's later change.
define('registry_set', {'name', 'value'}, {}, function(k, name, value)
  local old = redis.call('HGET', k.settings, name)
  if not old and redis.call('HLEN', k.settings) >= SETTINGS_MAX then
    fail('ERR a service can have at most ' .. SETTINGS_MAX .. ' settings')
  elseif old ~= value then
    redis.call('HSET', k.settings, name, value)
    record(k, 'set', name, value)
  end
end)

define('registry_unset', {'name'}, {}, function(k, name)
  if redis.call('HDEL', k.settings, name) == 1 then
    record(k, 'unset', name, '')
  end
end)

-- Returns a position, and the instances and settings at that position.
define('registry_snapshot', {}, {'no-writes'}, function(k)
  local instances = redis.call('HGETALL', k.instances)
  for i = 2, #instances, 2 do
    instances[i] = select(2, parse(instances[i]))
  end
  return {last_position(k), instances, redis.call('HGETALL', k.settings)}
end)

-- Returns the next changes after a position, and the milliseconds until registry_expire is due (nil: no instances).
-- Each change names its predecessor, which reveals a stream that was trimmed, deleted or restored from a backup.
define('registry_changes', {'position'}, {'no-writes'}, function(k, position)
  local entries = redis.call('XRANGE', k.changes, '(' .. position, '+', 'COUNT', BATCH)
  if position ~= (entries[1] and entries[1][2][2] or last_position(k)) then
    fail('NOHISTORY the changes after this position are not available: start over with registry_snapshot')
  end
  local changes = {}
  for i, entry in ipairs(entries) do
    changes[i] = {entry[1], entry[2][4], entry[2][6], entry[2][8]}
  end
  local deadline = redis.call('ZRANGE', k.deadlines, 0, 0, 'WITHSCORES')[2]
  return {changes, deadline and math.max(0, deadline - now_ms()) or false}
end)
