//! This crate has no code: its manifest selects features.
