//! The sizes at which a move ends a slice, a note or a page, and at which it waits or gives up.

/// The limits of a move. Nodes use [`Self::NODE`]. Models use small ones, to cross each with a few
/// rows.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub struct MoveLimits {
    /// The work after which a walk ends its slice. Clients' writes wait behind it.
    pub walk_work: usize,
    /// The same for the deletion of notes.
    pub trim_work: usize,
    /// A note takes no further item once it has this many bytes.
    pub note_bytes: usize,
    /// The walk waits while all notes together have more bytes than this.
    pub pause_bytes: u64,
    /// A move whose notes have more bytes than this is cancelled.
    pub backlog_bytes: u64,
    /// A page takes no further row once it has this many bytes.
    pub page_bytes: usize,
    /// The same for the work that it has cost.
    pub page_work: usize,
    /// The time after which a move no longer waits for its rest to fit one page, in ms. Clients may
    /// keep replacing more than that.
    pub patience_ms: u64,
    /// The most pages that may then follow the seal. Each takes a round trip, while clients wait.
    pub late_pages: usize,
}

impl MoveLimits {
    /// The limits of a node.
    pub const NODE: MoveLimits = MoveLimits {
        walk_work: 4000,
        trim_work: 16_000,
        note_bytes: 32 << 10,
        pause_bytes: 64 << 10,
        backlog_bytes: 256 << 20,
        page_bytes: 256 << 10,
        page_work: 10_000,
        patience_ms: 10_000,
        late_pages: 32,
    };
}
