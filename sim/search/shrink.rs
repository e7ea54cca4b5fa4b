//! Shrinks a plan that fails, by deleting lines and nodes while it fails in the same way.

use crate::run::{Runner, kind_of};

/// How many seeds a smaller plan is tried with. A deletion changes the rest of the schedule.
const SEEDS: u64 = 2;

/// Returns a smaller plan with a failure of this kind, and its seed.
pub fn shrink(runner: &Runner, plan: &str, seed: u64, kind: &str) -> Result<(String, u64), String> {
    // A finding names the faults around it, which become fewer.
    let essence = |kind: &str| kind.split(" beside ").next().unwrap_or(kind).to_string();
    let mut failing = seed;
    let plan = reduce(plan, |candidate| {
        let seeds = failing..failing + SEEDS;
        for seed in seeds {
            let findings = runner.run(candidate, seed, None)?.findings;
            if findings.iter().any(|it| essence(&kind_of(it)) == essence(kind)) {
                failing = seed;
                return Ok(true);
            }
        }
        Ok(false)
    })?;
    Ok((plan, failing))
}

/// Deletes ever shorter runs of lines, and then the last nodes, as long as the plan `fails`.
fn reduce(
    plan: &str,
    mut fails: impl FnMut(&str) -> Result<bool, String>,
) -> Result<String, String> {
    let lines = plan.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let (cluster, mut lines): (Vec<_>, Vec<_>) = lines.partition(|it| it.starts_with("cluster"));
    let cluster = cluster.concat();
    let text = |cluster: &str, lines: &[&str]| [&[cluster], lines, &[""]].concat().join("\n");
    let mut smallest = plan.to_string();
    let mut try_out = |candidate: String| {
        let does_fail = fails(&candidate)?;
        if does_fail {
            smallest = candidate;
        }
        Ok::<bool, String>(does_fail)
    };
    let mut length = lines.len();
    while length > 0 {
        length = if length > 2 { length.div_ceil(2) } else { 1 };
        let mut start = 0;
        while start < lines.len() {
            let rest = [&lines[..start], &lines[(start + length).min(lines.len())..]].concat();
            if try_out(text(&cluster, &rest))? { lines = rest } else { start += length }
        }
        length -= usize::from(length == 1);
    }
    for smaller in smaller_clusters(&cluster) {
        try_out(text(&smaller, &lines))?;
    }
    Ok(smallest)
}

/// Lists lines for a cluster without the options of this one, and then with fewer nodes.
fn smaller_clusters(line: &str) -> Vec<String> {
    let words = Vec::from_iter(line.split_whitespace().take_while(|word| !word.starts_with('-')));
    let all = (words.len().min(5)..=words.len()).rev().map(|count| words[..count].join(" "));
    all.filter(|smaller| smaller != line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_lines_and_nodes_that_matter_stay() {
        let steps = String::from_iter((10..30).map(|time| format!("{time}s kill a\n")));
        let plan = format!("# seed 1\ncluster chain a b c d e --coordinators 5\nkeys 99\n{steps}");
        let fails = |it: &str| Ok(it.contains("13s") && it.contains("27s") && it.contains(" d"));
        let shrunken = reduce(&plan, fails).unwrap();
        assert_eq!(shrunken, "cluster chain a b c d\n13s kill a\n27s kill a\n");
        assert_eq!(reduce(&plan, |_| Ok(false)).unwrap(), plan);
    }
}
