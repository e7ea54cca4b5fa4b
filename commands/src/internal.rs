//! What only Chainring's other crates need. Any release may change or remove it.

pub mod cold;
