//! Holds pages of `docs/reference/` to the code. `cargo xtask regen reference` writes them.

#[path = "generated/claims.rs"]
mod claims;
#[path = "generated/info.rs"]
mod info;
#[path = "generated/models.rs"]
mod models;

use std::fs;
use std::path::Path;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// Asserts that a page has this text. With `UPDATE=1`, writes it first.
fn hold(name: &str, text: &str) {
    let page = Path::new(ROOT).join("docs/reference").join(name);
    if std::env::var_os("UPDATE").is_some() {
        fs::write(&page, text).unwrap();
    }
    let is_current = fs::read_to_string(page).is_ok_and(|it| it == text);
    assert!(is_current, "{name} is stale: run `cargo xtask regen reference`");
}
