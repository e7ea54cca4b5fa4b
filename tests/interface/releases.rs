//! No release goes unrecorded.

use super::LIST;

const REMEDY: &str = "build that release, and run `cargo xtask release COMMIT PROGRAM`";

/// Lists the version and commit of each release, oldest first.
pub fn all() -> Vec<(&'static str, &'static str)> {
    let lines = include_str!("releases.txt").lines().filter(|line| !line.starts_with('#'));
    lines.map(|line| line.split_once(' ').expect("a version and a commit")).collect()
}

/// The first section is exempt, because a commit cannot name itself.
#[test]
fn each_earlier_section_of_the_changelog_ends_with_a_recorded_release() {
    let headings = include_str!("../../CHANGELOG.md").lines().filter(|it| it.starts_with("## "));
    for heading in headings.skip(1) {
        let is_recorded = |word| all().iter().any(|(version, _)| *version == word);
        assert!(heading.split(' ').any(is_recorded), "releases.txt lacks `{heading}`: {REMEDY}");
    }
}

#[test]
fn the_list_has_the_last_release() {
    let (version, commit) = all().pop().unwrap();
    let heading = format!("# Recorded from {version} ({commit})");
    assert!(LIST.lines().any(|line| line == heading), "list.txt lacks `{heading}`: {REMEDY}");
}
