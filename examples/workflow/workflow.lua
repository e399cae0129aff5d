-- Durable workflows: docs/recipes/workflow.md. Times are in milliseconds.
local app = {}
local WAKE = '{workflow}:wake' -- the list on which idle workers block
local MAX_WAKES = 100
local MAX_BACKOFF = 3600 * 1000

local function find(id)
  return sql.row('SELECT * FROM jobs WHERE id = ?', id)
end

-- Each change of the state replaces or cancels the job's only timer, so an outdated one never fires.
local function enter(id, state, delay)
  if state == 'waiting' and delay == 0 then state, delay = 'ready', nil end
  sql.exec('UPDATE jobs SET state = ?, since = ? WHERE id = ?', state, sql.now(), id)
  sql.timer('job:' .. id, delay and sql.now() + delay, 'expire', id)
  if state == 'ready' then
    sql.command('RPUSH', WAKE, 1)
    sql.command('LTRIM', WAKE, 0, MAX_WAKES - 1)
  end
end

-- Refuses a worker whose attempt has ended, for example because it was presumed dead.
local function held(id, request, claims)
  local job = find(id)
  if not job or job.state ~= 'running' or job.request ~= request or job.claims ~= claims then sql.fail('outdated') end
  return job
end

local function fail(job, reason)
  sql.exec('UPDATE jobs SET error = ? WHERE id = ?', reason, job.id)
  if job.attempt >= job.attempts then return enter(job.id, 'dead') end
  local backoff = math.min(job.backoff_ms * 2 ^ math.min(job.attempt - 1, 32), MAX_BACKOFF)
  enter(job.id, 'waiting', math.floor(backoff * (1 + math.random() / 2)))
end

function app.expire(id)
  local job = find(id) or {} -- someone may have deleted the row
  if job.state == 'waiting' then enter(id, 'ready')
  elseif job.state == 'running' then fail(job, 'timed out')
  else sql.exec('DELETE FROM jobs WHERE id = ?', id) end
end

function app.submit(id, step, data, delay, attempts, backoff, keep)
  if find(id) then return end
  sql.exec('INSERT INTO jobs(id, step, data, attempts, backoff_ms, keep_ms) VALUES (?, ?, ?, ?, ?, ?)',
           id, step, data, attempts, backoff, keep)
  enter(id, 'waiting', delay)
end

-- Starts an attempt, which counts at once, because a step that kills its worker reports no failure.
-- Repeating the random `request` returns the same attempt, so a lost reply does not use one up.
function app.claim(request, timeout)
  local job = sql.row("SELECT * FROM jobs WHERE state = 'running' AND request = ?", request) or sql.row([[
    UPDATE jobs SET attempt = attempt + 1, claims = claims + 1, request = ?
    WHERE id = (SELECT id FROM jobs WHERE state = 'ready' ORDER BY since LIMIT 1) RETURNING *]], request)
  if job then enter(job.id, 'running', timeout) end
  return {job}
end

function app.commit(id, request, claims, data, next_step, delay)
  local job = held(id, request, claims)
  sql.exec('UPDATE jobs SET data = ?, step = ?, attempt = 0, error = NULL WHERE id = ?', data, next_step or job.step, id)
  if next_step then enter(id, 'waiting', delay) else enter(id, 'done', job.keep_ms) end
end

function app.fail(id, request, claims, reason)
  fail(held(id, request, claims), reason)
end

function app.extend(id, request, claims, timeout)
  enter(held(id, request, claims).id, 'running', timeout)
end

-- `claims` is from the dead letter, so that a repeated call does not resume it after another failure.
function app.retry(id, claims)
  if sql.exec("UPDATE jobs SET attempt = 0 WHERE id = ? AND state = 'dead' AND claims = ?", id, claims) == 1 then
    enter(id, 'ready')
  end
end

function app.cancel(id)
  local job = find(id)
  if job and job.state ~= 'done' and job.state ~= 'canceled' then enter(id, 'canceled', job.keep_ms) end
end

return app
