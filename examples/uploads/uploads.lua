#!lua name=uploads
-- Content-addressed uploads with a cache of derived results. Every function is safe to repeat.
--
-- content  hash, one for each digest: size, received, references, chunk:OFFSET, job:KIND, result:KIND, error:KIND
-- names    hash: name -> DIGEST:SERIAL
-- totals   hash: contents, stored, referenced, serial
-- jobs     stream, one for each kind of result, with the consumer group "workers"

local CHUNK_BYTES = 256 * 1024
local RESULT_BYTES_MAX = 16 * 1024 * 1024
local DELIVERIES_MAX = 5

local function require_that(condition, message)
  if not condition then error(redis.error_reply(message)) end
end

local function usage(condition, text)
  require_that(condition, 'ERR usage: ' .. text)
end

local function integer(text, name)
  require_that(#text <= 15 and text:match('^%d+$'), 'ERR ' .. name .. ' must be a non-negative integer')
  return tonumber(text)
end

local function check_digest(content, digest)
  require_that(#digest == 64 and digest:match('^[0-9a-f]+$'), 'ERR the digest must be a SHA-256 in lowercase hex')
  require_that(content:sub(-64) == digest, 'ERR the content key must end with the digest')
end

-- Adds (1) or removes (-1) a reference, and returns the number of references.
local function count_reference(content, totals, size, change)
  local references = redis.call('HINCRBY', content, 'references', change)
  local bytes = change > 0 and size or 0 - size -- -size would be "-0" for an empty file
  redis.call('HINCRBY', totals, 'referenced', bytes)
  if references == 0 or references == change then -- the last or the first
    redis.call('HINCRBY', totals, 'contents', change)
    redis.call('HINCRBY', totals, 'stored', bytes)
  end
  return references
end

-- Returns the offset of the chunk to send next, or -1 once the name refers to the complete content. The offset
-- decreases if the content was freed since the previous call.
redis.register_function('uploads_put', function(keys, args)
  usage(#keys == 3 and (#args == 4 or #args == 6),
    'uploads_put 3 content names totals name digest size abandon-ms [offset chunk]')
  local content, names, totals, name, digest, chunk = keys[1], keys[2], keys[3], args[1], args[2], args[6]
  local size, abandon_ms = integer(args[3], 'size'), integer(args[4], 'abandon-ms')
  require_that(abandon_ms > 0, 'ERR abandon-ms must be positive')
  check_digest(content, digest)
  local state = redis.call('HMGET', content, 'size', 'received')
  require_that(not state[1] or tonumber(state[1]) == size, 'ERR this digest is stored with a different size')
  local reference = redis.call('HGET', names, name)
  if reference then
    require_that(reference:sub(1, 64) == digest, 'NAMEINUSE the name refers to different content')
    return -1
  end

  local received = tonumber(state[2]) or 0
  if chunk and integer(args[5], 'offset') == received and received < size then
    local expected = math.min(CHUNK_BYTES, size - received)
    require_that(#chunk == expected, 'ERR this chunk must have ' .. expected .. ' bytes')
    redis.call('HSET', content, string.format('chunk:%d', received), chunk)
    received = received + #chunk
  end
  redis.call('HSET', content, 'size', size, 'received', received)
  if received < size then
    redis.call('PEXPIRE', content, abandon_ms)
    return received
  end
  redis.call('PERSIST', content)
  redis.call('HSET', names, name, string.format('%s:%d', digest, redis.call('HINCRBY', totals, 'serial', 1)))
  count_reference(content, totals, size, 1)
  return -1
end)

-- The caller passes the value that it has read from `names`, so a delayed call cannot remove a later use of the name.
redis.register_function{function_name = 'uploads_release', flags = {'allow-oom'}, callback = function(keys, args)
  usage(#keys == 3 and #args == 2, 'uploads_release 3 content names totals name reference')
  local content, names, totals, name, reference = keys[1], keys[2], keys[3], args[1], args[2]
  check_digest(content, reference:sub(1, 64))
  if redis.call('HGET', names, name) ~= reference then return 0 end
  redis.call('HDEL', names, name)
  if count_reference(content, totals, tonumber(redis.call('HGET', content, 'size')), -1) == 0 then
    redis.call('DEL', content)
  end
  return 1
end}

-- Queues a job unless the result is stored, has failed or is already requested. Returns 1 if it queued one.
redis.register_function('uploads_request', function(keys, args)
  usage(#keys == 2 and #args == 2, 'uploads_request 2 content jobs kind digest')
  local content, jobs, kind, digest = keys[1], keys[2], args[1], args[2]
  check_digest(content, digest)
  require_that(redis.call('HEXISTS', content, 'references') == 1, 'NOCONTENT no name refers to this content')
  for _, field in ipairs{'result:', 'error:', 'job:'} do
    if redis.call('HEXISTS', content, field .. kind) == 1 then return 0 end
  end
  redis.call('HSET', content, 'job:' .. kind, redis.call('XADD', jobs, '*', 'digest', digest))
  return 1
end)

-- Removes a job. Its outcome is stored only if the content still waits for this job, so a late worker can neither
-- replace a result nor recreate freed content.
local function close_job(content, jobs, kind, id, field, outcome)
  redis.call('XACK', jobs, 'workers', id)
  redis.call('XDEL', jobs, id)
  if redis.call('HGET', content, 'job:' .. kind) ~= id then return 0 end
  redis.call('HDEL', content, 'job:' .. kind)
  redis.call('HSET', content, field .. kind, outcome)
  return 1
end

-- Returns 1 if the worker should compute the job that it has received. Otherwise removes the job and returns 0.
redis.register_function('uploads_start', function(keys, args)
  usage(#keys == 2 and #args == 2, 'uploads_start 2 content jobs kind id')
  local content, jobs, kind, id = keys[1], keys[2], args[1], args[2]
  local pending = redis.call('XPENDING', jobs, 'workers', id, id, 1)[1]
  if not pending then return 0 end
  if pending[4] <= DELIVERIES_MAX and redis.call('HGET', content, 'job:' .. kind) == id then return 1 end
  close_job(content, jobs, kind, id, 'error:', 'no result after ' .. DELIVERIES_MAX .. ' attempts')
  return 0
end)

-- Returns 1 if this call stored the result.
redis.register_function('uploads_finish', function(keys, args)
  usage(#keys == 2 and #args == 3, 'uploads_finish 2 content jobs kind id result')
  require_that(#args[3] <= RESULT_BYTES_MAX, 'ERR a result can have at most ' .. RESULT_BYTES_MAX .. ' bytes')
  return close_job(keys[1], keys[2], args[1], args[2], 'result:', args[3])
end)

redis.register_function{function_name = 'uploads_report', flags = {'no-writes'}, callback = function(keys, args)
  usage(#keys == 2 and #args == 0, 'uploads_report 2 names totals')
  local totals = redis.call('HMGET', keys[2], 'contents', 'stored', 'referenced')
  local stored, referenced = tonumber(totals[2]) or 0, tonumber(totals[3]) or 0
  return {'names', redis.call('HLEN', keys[1]), 'contents', tonumber(totals[1]) or 0,
          'stored', stored, 'saved', referenced - stored}
end}
