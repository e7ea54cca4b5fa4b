/* Lua includes this file through LUA_USER_H. Each part goes into one of Lua's source files. */
#if defined(lstring_c) || defined(ltable_c)

/* lua.h declares these only after this file. */
typedef LUA_NUMBER lua_Number;
typedef struct lua_Debug lua_Debug;
typedef void (*lua_Hook)(lua_State *, lua_Debug *);

#include "copy_table.h"
#include "whole_hash.h"

#endif
