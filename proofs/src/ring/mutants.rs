//! Scripted counterexamples for ring mutants whose search would take too long.
//!
//! The other ring mutants are found by search, with the ring's usual reductions. Every script is
//! also replayed on the unmodified protocol, where it must get stuck or violate nothing.

/// Duplicates of a put arrive after a later delete has been purged.
pub const BALLOT_FLOOR: &str = "
    g0 > n1, n2: Prepare; n1, n2 > g0: Promise; g0 > n1, n2: Accept; n1, n2 > g0: Accepted
    g1 > n1, n2: Prepare; n1, n2 > g1: Promise; g1 > n0, n1, n2: Accept; n1, n2 > g1: Accepted
    n1, n2: Sweep; n1 > n0, n2: Sweep; n2 > n0, n1: Sweep
    n0, n2 > n1: Held; n0, n1 > n2: Held       // both purge
    g0 > n1, n2: Accept; g1 > n1, n2: Read; n1, n2 > g1: Vote
";

/// The old replicas have purged every trace of a write, and its retry goes to the new replicas n3
/// and n4.
pub const FLOORS_FETCHED: &str = "
    g0 > n0, n1: Prepare; n0, n1 > g0: Promise; g0 > n0: Accept
    g1 > n0, n1: Prepare; n0, n1 > g1: Promise; g1 > n0, n1: Accept; n0, n1 > g1: Accepted
    g1 > n0, n1: Prepare; n0, n1 > g1: Promise; g1 > n0, n1, n2: Accept; n0, n1 > g1: Accepted
    g0 > n1: Accept; n1 > g0: Refuse
    n1, n2: Sweep; n1 > n0, n2: Sweep; n2 > n0, n1: Sweep
    n0, n2 > n1: Held; n0, n1 > n2: Held       // both purge
    o0: Decide(0); o0 > n1, n2, n3, n4: Install; n3, n4 > n1, n2: Fetch; n1, n2 > n3: Rows
    n1, n2 > n4: Rows
    n3, n4 > o0: Report Stabilized; o0: Decide(1); o0 > n3, n4, g0: Install epoch: 3
    g0 > n3, n4: Prepare; n3, n4 > g0: Promise; g0 > n3, n4: Accept; n3, n4 > g0: Accepted
";

/// Gateway g1 leaves its second write unfinished in epoch 1. Gateway g0 then writes in epoch 3,
/// with a lower ballot number.
pub const BALLOT_EPOCH: &str = "
    g1 > n0, n1: Prepare; n0, n1 > g1: Promise; g1 > n0, n1: Accept; n0, n1 > g1: Accepted
    g1 > n0, n1: Prepare; n0, n1 > g1: Promise; g1 > n0: Accept
    o0: Decide(0); o0 > n1, n2, n3: Install; n3 > n1, n2: Fetch; n1, n2 > n3: Rows
    n3 > o0: Report Stabilized
    o0: Decide(1); o0 > n0, n2, n3, g0: Install epoch: 3
    g0 > n2, n3: Prepare; n2, n3 > g0: Promise; g0 > n2, n3: Accept; n2, n3 > g0: Accepted
    g0 > n0, n2: Read; n0, n2 > g0: Vote; g0: Resend; g0 > n0, n2: Prepare; n0, n2 > g0: Promise
    g0 > n0, n2: Accept; n0, n2 > g0: Accepted
";

/// Gateway g1 writes to the old ring after g0 has written to the new one.
pub const EPOCH_CHECK: &str = "
    o0: Decide(0); o0 > n1, n2, n3: Install; n3 > n1, n2: Fetch; n1, n2 > n3: Rows
    n3 > o0: Report Stabilized
    o0: Decide(1); o0 > n2, n3, g0: Install epoch: 3
    g0 > n2, n3: Prepare; n2, n3 > g0: Promise; g0 > n2, n3: Accept; n2, n3 > g0: Accepted
    g1 > n0, n1: Prepare; n0, n1 > g1: Promise; g1 > n0, n1: Accept; n0, n1 > g1: Accepted
";

/// A delete reaches only node n0. The other nodes copy the tombstone after promising a higher
/// ballot to gateway g1, and n0 purges it. So g2 reads the key as absent, and then reads g1's
/// write, which builds on the deleted value.
pub(crate) const HELD_AS_VOTE: &str = "
    g0 > n0, n1: Prepare; n0, n1 > g0: Promise; g0 > n0: Accept
    g1 > n1, n2: Prepare; n1, n2 > g1: Promise
    g2 > n2: Read; n2 > g2: Vote
    n1, n2: Repair; n1, n2 > n0: Compare; n0 > n1, n2: Compared; n1, n2 > n0: Want
    n0 > n1, n2: Copies
    n0: Sweep; n0 > n1, n2: Sweep; n1, n2 > n0: Held       // n0 purges
    g2 > n0: Read; n0 > g2: Vote
    g1 > n1, n2: Accept; n1, n2 > g1: Accepted
    g2 > n1, n2: Read #2; n1, n2 > g2: Vote #2
";

/// A write reaches n0 and n1 after the new replica n3 has fetched. A key listing shows the write,
/// and then n2 and n3 form a quorum that lacks it.
pub(crate) const LISTED_JOINTLY: &str = "
    o0: Decide(0); o0 > n0, n1, n2, n3, g0: Install; n3 > n1, n2: Fetch; n1, n2 > n3: Rows
    g0 > n0, n1, n2: Prepare; n0, n1, n2 > g0: Promise; g0 > n0, n1: Accept
    s1 > n0, n1, n2: Scan; n0, n1, n2 > s1: Scanned
    n3 > o0: Report Stabilized; o0: Decide(1); o0 > n2, n3, g1: Install epoch: 3
    g1 > n2, n3: Prepare; n2, n3 > g1: Promise; g1 > n2, n3: Accept; n2, n3 > g1: Accepted
";
