/*
 * Copies a table slot by slot. The order of its keys, and the length of a list with gaps, depend on
 * how the table was made, so inserting its keys into a new table would change both.
 */
#ifdef ltable_c

#include "lgc.h"
#include "lstate.h"
#include "ltable.h"

/* A Lua function that returns a shallow copy without a metatable, or nothing for other values. */
int chainring_copy_table(lua_State *lua) {
  if (lua->top == lua->base || !ttistable(lua->base)) return 0;
  const Table *table = hvalue(lua->base);
  /* Tables without a hash part share one constant node. */
  int nodes = table->lsizenode == 0 && ttisnil(gkey(table->node)) ? 0 : sizenode(table);
  /* A new table is white, so writing to it needs no barrier. */
  Table *copy = luaH_new(lua, table->sizearray, nodes);
  copy->flags = 0; /* as a metatable, it may have any metamethod */
  for (int at = 0; at < table->sizearray; at++) copy->array[at] = table->array[at];
  for (int at = 0; at < nodes; at++) {
    Node *node = gnode(copy, at);
    *node = *gnode(table, at);
    if (gnext(node)) gnext(node) = copy->node + (gnext(node) - table->node);
    /* `next` compares a removed key by its address, which a new string may have by now. */
    if (ttype(gkey(node)) == LUA_TDEADKEY) gkey(node)->value.gc = NULL;
  }
  if (nodes > 0) copy->lastfree = copy->node + (table->lastfree - table->node);
  sethvalue(lua, lua->top, copy);
  lua->top++;
  return 1;
}

#endif
