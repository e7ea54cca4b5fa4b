/*
 * Makes Lua hash all bytes of a long string.
 *
 * Lua 5.1 keeps one copy of each string, in a hash table, and hashes at most 31 of its bytes. Jobs
 * that differ only in an id then share a slot, and reading n of them takes n * n comparisons.
 */
#ifdef lstring_c

#include <stdint.h>
#include "lstring.h"

/* Both are defined in lstring.c. The second is Lua's own luaS_newlstr, which is renamed below. */
static TString *newlstr(lua_State *, const char *, size_t, unsigned int);
static TString *intern_short(lua_State *, const char *, size_t);

/* Hashes a text of at least 8 bytes. Its last word may overlap the one before. */
static unsigned int whole_hash(const char *text, size_t length) {
  uint64_t hash = length, word;
  for (size_t at = 0; at < length; at += 8) {
    memcpy(&word, text + (at + 8 <= length ? at : length - 8), 8);
    hash = (hash ^ word) * UINT64_C(0x9e3779b97f4a7c15);
    hash ^= hash >> 32;
  }
  return (unsigned int)(hash * UINT64_C(0xbf58476d1ce4e5b9) >> 32);
}

/* Returns the one string with this text, and makes it if there is none. */
TString *luaS_newlstr(lua_State *lua, const char *text, size_t length) {
  if (length < 32) return intern_short(lua, text, length);
  global_State *all = G(lua);
  unsigned int hash = whole_hash(text, length);
  for (GCObject *it = all->strt.hash[lmod(hash, all->strt.size)]; it; it = it->gch.next) {
    TString *known = rawgco2ts(it);
    if (known->tsv.hash != hash || known->tsv.len != length) continue;
    if (memcmp(getstr(known), text, length) != 0) continue;
    if (isdead(all, it)) changewhite(it); /* takes it back from the collector */
    return known;
  }
  return newlstr(lua, text, length, hash);
}

#define luaS_newlstr intern_short

#endif
