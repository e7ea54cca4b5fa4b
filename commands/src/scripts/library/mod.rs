//! The libraries of scripts: those that Redis adds to Lua, and the functions of Lua's own that
//! would be unbounded, unsafe or not deterministic.

pub(super) mod base;
pub(super) mod bit;
pub(super) mod cjson;
pub(super) mod cmsgpack;
pub(super) mod math;
mod pattern;
pub(super) mod string;
pub(super) mod structs;
pub(super) mod table;
