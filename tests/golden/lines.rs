//! Compares encoded samples with a file in this folder.
//!
//! `tests/golden.rs` includes this module, and so does each crate that pins private types.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;

/// What to do about bytes that have changed.
const ADVICE: &str = "\
Bytes have no names in them: a variant's place in its enum is its tag, and the fields follow in
order.
- If a variant or a field moved, went, or changed its type by mistake: put it back.
- A new variant goes to the END of its enum: then the lines there were stay, and new ones come.
  Use it only from a new feature level on: see docs/internals/contributing.md.
- If bytes must change, nodes of two versions cannot understand each other, and stores from before
  mean something else. Raise the version that says so. Messages: `VERSION` in transport/wire.rs; a
  datagram of another version is dropped. Rows and keys: `FORMAT` in store/disk.rs; a store of
  another version is refused. Traces, which hold messages, rows and timers: `FORMAT` in trace.rs.
  (What all nodes of a cluster must have alike in their files is in `wire_number` of the
  configuration, and no part of these bytes.)
Then write the file anew, and read what `git diff` says of it:
  cargo xtask regen golden";

/// The lines of a file: a sample's name, and its bytes in hexadecimal.
#[derive(Default)]
pub(crate) struct Lines(Vec<(String, String)>);

impl Lines {
    pub fn add(&mut self, name: &str, bytes: &[u8]) {
        self.0.push((name.to_string(), bytes.iter().map(|byte| format!("{byte:02x}")).collect()));
    }

    /// Compares the samples with `{file}.txt`, or writes that file for `cargo xtask regen golden`.
    pub fn assert_pinned(&self, file: &str) {
        let folders = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
        let folder = folders.map(|it| it.join("tests/golden")).find(|it| it.is_dir());
        let path = folder.expect("this test runs in a checkout").join(format!("{file}.txt"));
        let mut text = String::from("# Samples and their bytes: see tests/golden.rs.\n");
        text.extend(self.0.iter().map(|(name, hex)| format!("{name} {hex}\n")));
        if std::env::var("CHAINRING_GOLDEN").as_deref() == Ok("write") {
            std::fs::write(&path, text).expect("the file can be written");
            return;
        }
        let golden = std::fs::read_to_string(&path).unwrap_or_default();
        let found = differences(&golden, self);
        assert!(found.is_empty(), "these differ from {}:\n{found}\n{ADVICE}", path.display());
        assert_eq!(golden, text, "the file has other lines than the samples.\n\n{ADVICE}");
    }
}

/// Adds samples of each variant of an enum. The variants are matched exhaustively.
///
/// `lines.method` passes each sample to that method, and `lines.add(encode)` encodes it first.
macro_rules! variants {
    (
        $lines:ident.$how:ident$(($encode:expr))?, $of:ty as $name:literal,
        $($variant:ident: $($sample:expr),+;)+
    ) => {{
        type Of = $of;
        fn name_of(value: &Of) -> &'static str {
            match value {
                $(Of::$variant { .. } => stringify!($variant),)+
            }
        }
        let mut add = |variant: &str, sample: &Of| {
            assert_eq!(name_of(sample), variant, "the sample of another variant");
            $(let sample = &$encode(sample);)?
            $lines.$how(&format!("{}::{variant}", $name), sample);
        };
        $($(add(stringify!($variant), &$sample);)+)+
    }};
}
pub(crate) use variants;

/// What each line has to say that is not as the file has it.
fn differences(golden: &str, lines: &Lines) -> String {
    let mut before: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for line in golden.lines().filter(|line| !line.starts_with('#')) {
        let (name, hex) = line.split_once(' ').unwrap_or((line, ""));
        before.entry(name).or_default().push(hex);
    }
    let mut now: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (name, hex) in &lines.0 {
        now.entry(name).or_default().push(hex);
    }
    let mut found = String::new();
    for (name, hexes) in &now {
        let was = match before.remove(name) {
            None => "has no line in the file yet".to_string(),
            Some(was) if was != *hexes => format!("was {}", was.join(", ")),
            Some(_) => continue,
        };
        let _ = writeln!(found, "  {name}: {}; {was}", hexes.join(", "));
    }
    for name in before.keys() {
        let _ = writeln!(found, "  {name}: has a line in the file, and no sample any more");
    }
    found
}
