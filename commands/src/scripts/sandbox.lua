-- The functions of the sandbox that pass on any number of values, or that must be able to yield.
-- `native` holds their helpers from library/base.rs. Lua's own functions stay out of the reach of
-- scripts, as local variables.
local native, globals = ...
local caught, check_unpack, check_gmatch, next_match =
  native.caught, native.unpack, native.gmatch, native.next_match
local check_next, hidden, object_key = native.next, native.hidden, native.object_key
local error, next, pcall, type, unpack = error, next, pcall, type, unpack
local create, resume, getn = coroutine.create, coroutine.resume, table.getn

-- Every error that is caught goes through `caught`, which raises it again if it ends the script.
local function outcome(ok, ...)
  if ok then return true, ... end
  return false, caught((...))
end

-- Redis's pcall gives the text of an error reply in place of its table.
local function outcome_as_text(ok, ...)
  if ok then return true, ... end
  return false, caught((...), true)
end

function globals.pcall(...)
  return outcome_as_text(pcall(...))
end

-- The handler runs after the stack is unwound. Lua's own xpcall would run it inside the hook that
-- ends a script, where no instruction is counted.
local function handled(handler, ok, ...)
  if ok then return true, ... end
  local handler_ok, result = outcome(pcall(handler, caught((...))))
  if handler_ok then return false, result end
  return false, "error in error handling"
end

function globals.xpcall(...)
  local body, handler = native.xpcall(...)
  return handled(handler, pcall(body))
end

function coroutine.resume(...)
  native.has_resumed = true
  return outcome(resume(...))
end

local function results_or_error(ok, ...)
  if ok then return ... end
  error(caught((...)), 3)
end

local function pass(...) return ... end

function coroutine.wrap(body)
  if type(body) ~= "function" then
    error("bad argument #1 to 'wrap' (Lua function expected)", 2)
  end
  local thread = create(body)
  native.has_resumed = true
  return function(...) return pass(results_or_error(resume(thread, ...))) end
end

function globals.unpack(...)
  local list, first, last = check_unpack(...)
  if first then return unpack(list, first, last) end
  return unpack(list)
end

local has_address = { table = true, ["function"] = true, thread = true }

function globals.next(list, after)
  if type(list) ~= "table" then check_next(list) end
  local key, value = next(hidden[list] or list, after)
  if key == nil then return nil end
  if has_address[type(key)] then object_key() end
  return key, value
end

function string.gmatch(...)
  local subject, pattern = check_gmatch(...)
  local position = 0
  local function advance(after, ...)
    position = after
    return ...
  end
  return function() return advance(next_match(subject, pattern, position)) end
end
string.gfind = string.gmatch

function table.foreach(list, visit)
  for key, value in globals.pairs(list) do
    local result = visit(key, value)
    if result ~= nil then return result end
  end
end

local rawget = rawget

function table.foreachi(list, visit)
  for index = 1, getn(list) do
    local result = visit(index, rawget(list, index))
    if result ~= nil then return result end
  end
end

-- table.sort always compares through this function, whose instructions are counted.
function native.comparison(less)
  if less then return function(a, b) return (less(a, b)) end end
  return function(a, b) return a < b end
end

-- Lua 5.1's xpcall passes no arguments.
function native.bind(callback, keys, arguments)
  return function() return (callback(keys, arguments)) end
end
