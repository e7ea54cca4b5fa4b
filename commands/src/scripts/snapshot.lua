-- Records the state that a library's top level has made, and restores it. See snapshot.rs.
-- No hook counts these instructions, so nothing here may trigger a metamethod of the library.
local debug, copy_table, next, environment, hidden, callbacks = ...
local getupvalue, setupvalue, getfenv = debug.getupvalue, debug.setupvalue, debug.getfenv
local getmetatable, setmetatable, type = debug.getmetatable, debug.setmetatable, type

local has_address = { table = true, ["function"] = true, thread = true }

-- The sandbox's own tables and functions, which no script can change.
local is_constant = {}
for proxy, behind in next, hidden do
  is_constant[proxy] = true
  for _, value in next, behind do
    if type(value) == "function" then is_constant[value] = true end
  end
end

-- `true` for each table of the library, and for each closure its upvalues, with their number at 0.
local recorded = {}

local function record()
  local stack, top = { callbacks }, 1
  local function visit(value)
    if has_address[type(value)] and not is_constant[value] and not recorded[value] then
      top = top + 1
      stack[top], recorded[value] = value, true
    end
  end
  while top > 0 do
    local object = stack[top]
    top = top - 1
    if type(object) == "table" then
      for key, value in next, object do
        if has_address[type(key)] then return false end
        visit(value)
      end
      visit(getmetatable(object))
    elseif type(object) == "function" and getfenv(object) == environment then
      local upvalues, count = {}, 0
      while getupvalue(object, count + 1) do
        count = count + 1
        local _, value = getupvalue(object, count)
        upvalues[count] = value
        visit(value)
      end
      upvalues[0], recorded[object] = count, upvalues
    else
      return false
    end
  end
  return true
end

-- Returns the function with this name, and the number of values that were restored for it.
local function restore(name)
  local callback = callbacks[name]
  if not recorded[callback] or recorded[callback][0] == 0 then return callback, 0 end
  local copies, stack, top, count = {}, {}, 0, 0
  local function fresh(object)
    if not copies[object] then
      top = top + 1
      stack[top], copies[object] = object, recorded[object] == true and copy_table(object) or object
    end
    return copies[object]
  end
  fresh(callback)
  while top > 0 do
    local object = stack[top]
    local upvalues = recorded[object]
    top = top - 1
    if upvalues == true then
      local copy, metatable = copies[object], getmetatable(object)
      for key, value in next, object do
        if recorded[value] then copy[key] = fresh(value) end
        count = count + 1
      end
      setmetatable(copy, recorded[metatable] and fresh(metatable) or metatable)
    else
      for place = 1, upvalues[0] do
        local value = upvalues[place]
        setupvalue(object, place, recorded[value] and fresh(value) or value)
      end
      count = count + upvalues[0]
    end
  end
  return callback, count
end

if record() then return restore end
