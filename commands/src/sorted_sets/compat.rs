//! Sorted sets in store format 5. **This is a stored format**: later releases must read it.
//!
//! The type's own bytes in the main row are the number of members before the first fence (8), the
//! number of fences (8), and the last number that was given to a node (8). The element rows are:
//!
//! | suffix | value |
//! |---|---|
//! | `m`, hash (8), name | the score; the hash is the top 53 bits of XXH3-64 of the name's rest |
//! | `b`, digest | a long member |
//! | `o`, score, first chunk | a slot; these rows are the set in order |
//! | `n`, node (8), chunk | a slot of a node |
//! | `f`, score, first chunk | a fence: the number of members from here to the next fence (8) |
//!
//! A slot is empty for a member that is not long. For one long member it is the byte 0 and the
//! digest. For long members that share a score and all chunks so far, it is the byte 1, a node (8),
//! and the further whole chunks that they share. That node has a slot for each next chunk.

mod change;
pub(super) mod order;
mod ranks;
pub(super) mod unpacked;
