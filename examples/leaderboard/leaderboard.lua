#!lua name=leaderboard
-- A board is a sorted set of the best score of each player. KEYS[1] is the board in every function.

local SCORE_MAX = 2 ^ 53 - 1 -- sorted sets store larger integers inexactly
local ROWS_MAX = 1000

local function check(condition, message)
  if not condition then error({ err = 'ERR ' .. message }) end
end

local function integer(text, name, low, high)
  local n = text:match('^%-?%d+$') and tonumber(text)
  check(n and n >= low and n <= high, string.format('%s must be an integer from %d to %d', name, low, high))
  return n
end

-- Returns {number of players, {{rank, player, score}, ...}} for the positions first to last, counted from 0.
-- Players with equal scores share a rank: 1, 2, 2, 4.
local function page(board, first, last)
  local flat, rows, rank = redis.call('ZRANGE', board, first, last, 'REV', 'WITHSCORES'), {}, nil
  for i = 1, #flat, 2 do
    local player, score = flat[i], flat[i + 1]
    if i == 1 then
      rank = redis.call('ZCOUNT', board, '(' .. score, '+inf') + 1
    elseif tonumber(score) ~= rows[#rows][3] then
      rank = first + #rows + 1
    end
    rows[#rows + 1] = { rank, player, tonumber(score) }
  end
  return { redis.call('ZCARD', board), rows }
end

-- Returns the player's best score. Repeating or reordering calls does not change the outcome.
redis.register_function('leaderboard_submit', function(keys, args)
  check(#keys == 1 and #args == 2, 'usage: leaderboard_submit 1 BOARD PLAYER SCORE')
  integer(args[2], 'the score', -SCORE_MAX, SCORE_MAX)
  redis.call('ZADD', keys[1], 'GT', args[2], args[1])
  return tonumber(redis.call('ZSCORE', keys[1], args[1]))
end)

-- The player and up to NEIGHBOURS players on each side. There are no rows if the player has no score.
redis.register_function({ function_name = 'leaderboard_around', flags = { 'no-writes' }, callback = function(keys, args)
  check(#keys == 1 and #args == 2, 'usage: leaderboard_around 1 BOARD PLAYER NEIGHBOURS')
  local neighbours = integer(args[2], 'the number of neighbours', 0, ROWS_MAX / 2)
  local position = redis.call('ZREVRANK', keys[1], args[1])
  if not position then return { redis.call('ZCARD', keys[1]), {} } end
  return page(keys[1], math.max(position - neighbours, 0), position + neighbours)
end })

redis.register_function({ function_name = 'leaderboard_top', flags = { 'no-writes' }, callback = function(keys, args)
  check(#keys == 1 and #args == 2, 'usage: leaderboard_top 1 BOARD OFFSET COUNT')
  local offset = integer(args[1], 'the offset', 0, 2 ^ 32)
  return page(keys[1], offset, offset + integer(args[2], 'the count', 1, ROWS_MAX) - 1)
end })
