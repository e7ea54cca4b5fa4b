//! Holds `docs/reference/metrics.md` to the descriptions of the metrics. With `UPDATE=1`, the test
//! writes the page.

use super::families::{self, Family};
use super::fields::{FIELDS, Field};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/metrics.md");

const HEAD: &str = "\
# Metrics

`cargo xtask regen reference` writes this page from the code.
[Monitoring](../operating/monitoring.md) says how to read a node's metrics, and what to alert on.

A node leaves out the metrics that do not apply to it, such as those of the other protocol. A
`reason` is a field of [Transport](info.md#transport). Error codes that scripts make up count as
`OTHER`, and `INFO errorstats` lists them. A script's own `TRYAGAIN` and `UNKNOWN` count as `OTHER`
in both.

| metric | type | labels | meaning |
|---|---|---|---|
";

fn row(Family { kind, name, labels, help }: &Family) -> String {
    let kind = format!("{kind:?}").to_lowercase();
    let labels = Vec::from_iter(labels.iter().map(|it| format!("`{it}`"))).join(", ");
    format!("| `{name}` | {kind} | {labels} | {help} |\n")
}

#[test]
fn the_page_lists_each_metric() {
    let of_fields = Vec::from_iter(FIELDS.iter().map(Field::family));
    let mut rows = Vec::from_iter(families::ALL.iter().chain(&of_fields).map(row));
    rows.sort();
    let page = format!("{HEAD}{}", rows.concat());
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(PAGE, &page).unwrap();
    }
    let is_current = std::fs::read_to_string(PAGE).is_ok_and(|text| text == page);
    assert!(is_current, "run `cargo xtask regen reference`");
}
