//! What the nodes of a soak use, and whether that levels off.

use super::nodes::Nodes;
use crate::lab::process::memory;
use crate::lab::table::Table;
use chainring_proofs::checker::run::grouped;
use rustix::fs::{SeekFrom, seek};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;
use std::time::Duration;

/// Each resource, and by how much it may grow besides a tenth.
const RESOURCES: [(&str, u64); 4] =
    [("MiB of memory", 16), ("threads", 2), ("descriptors", 16), ("MiB on disk", 32)];

/// The shortest soak in which growth is a failure. In a shorter one, logs and caches still fill.
const JUDGED: Duration = Duration::from_secs(40 * 60);

/// For each node, the samples of all resources in each quarter of a soak.
#[derive(Default)]
pub struct Usage(BTreeMap<u32, [Vec<[u64; 4]>; 4]>);

impl Usage {
    /// Samples the nodes that run. `progress` goes from 0 to 1.
    pub fn sample(&mut self, nodes: &Nodes, progress: f64) {
        let quarter = ((progress * 4.0) as usize).min(3);
        for (id, process, dir) in nodes.running() {
            self.0.entry(id).or_default()[quarter].extend(sample(process, &dir));
        }
    }

    /// Returns the medians of each node that ran in all quarters.
    fn medians(&self) -> impl Iterator<Item = (u32, [[u64; 4]; 4])> {
        let whole = self.0.iter().filter(|(_, quarters)| !quarters.iter().any(Vec::is_empty));
        whole.map(|(id, quarters)| {
            let of = |resource: usize| {
                quarters.each_ref().map(|samples| {
                    let mut values: Vec<_> = samples.iter().map(|it| it[resource]).collect();
                    values.sort_unstable();
                    values[values.len() / 2]
                })
            };
            (*id, std::array::from_fn(of))
        })
    }

    /// Tabulates the median of each quarter. The `spared` nodes have not been restarted.
    pub fn table(&self, spared: &[u32]) -> Table {
        let row = |(id, resources): (u32, [[u64; 4]; 4])| {
            let name =
                format!("node {id}{}", if spared.contains(&id) { ", never killed" } else { "" });
            let cell = |quarters: [u64; 4]| quarters.map(|it| grouped(it as usize)).join("  ");
            [name].into_iter().chain(resources.map(cell)).collect()
        };
        let heads = ["median of each quarter"].into_iter().chain(RESOURCES.map(|(name, _)| name));
        Table { heads: heads.map(String::from).collect(), rows: self.medians().map(row).collect() }
    }

    /// Returns a sentence for each resource of a node that has grown in every quarter, and by too
    /// much between the second and the last.
    pub fn complaints(&self, time: Duration) -> Vec<String> {
        if self.medians().next().is_none() {
            return vec!["no node was measured in all quarters; a soak needs /proc".to_string()];
        }
        if time < JUDGED {
            say!("a soak of under {} minutes does not judge growth", JUDGED.as_secs() / 60);
            return Vec::new();
        }
        let mut complaints = Vec::new();
        for (id, resources) in self.medians() {
            for ((name, slack), quarters) in RESOURCES.into_iter().zip(resources) {
                let [_, second, _, last] = quarters;
                if quarters.is_sorted() && last > second + second / 10 + slack {
                    complaints.push(format!("node {id} keeps growing: {quarters:?} {name}"));
                }
            }
        }
        complaints
    }
}

/// Returns `None` if the process has ended.
fn sample(process: u32, dir: &Path) -> Option<[u64; 4]> {
    let count = |name| Some(fs::read_dir(format!("/proc/{process}/{name}")).ok()?.count() as u64);
    Some([memory(process)? >> 20, count("task")?, count("fd")?, disk_bytes(dir) >> 20])
}

/// Returns how much of the files below a directory has been written.
fn disk_bytes(dir: &Path) -> u64 {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(it) if it.is_dir() => disk_bytes(&entry.path()),
        _ => File::open(entry.path()).map_or(0, |file| written_bytes(&file)),
    };
    entries.map(size).sum()
}

/// Leaves out the space that is only reserved. A store doubles its file before that is full.
fn written_bytes(file: &File) -> u64 {
    let mut written = 0;
    let mut end = 0;
    while let Ok(start) = seek(file, SeekFrom::Data(end)) {
        let Ok(hole) = seek(file, SeekFrom::Hole(start)) else { break };
        written += hole - start;
        end = hole;
    }
    written
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steady_growth_is_found_and_a_plateau_is_not() {
        let complaints = |memory: [u64; 4]| {
            let quarters = memory.map(|memory| vec![[memory, 9, 30, 100]]);
            Usage([(2, quarters)].into()).complaints(JUDGED)
        };
        let growing = "node 2 keeps growing: [80, 95, 110, 125] MiB of memory";
        assert_eq!(complaints([80, 95, 110, 125]), [growing]);
        assert_eq!(complaints([40, 200, 210, 205]), [""; 0]);
        assert_eq!(complaints([150, 100, 160, 150]), [""; 0]);
        assert!(Usage::default().complaints(JUDGED)[0].contains("no node was measured"));
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn reserved_space_is_not_counted() {
        use rustix::fs::{FallocateFlags, fallocate};
        use std::os::unix::fs::FileExt;

        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("replica")).unwrap();
        let file = File::create(dir.path().join("replica/data.mdb")).unwrap();
        fallocate(&file, FallocateFlags::empty(), 0, 16 << 20).unwrap();
        for at in [0, 8 << 20] {
            file.write_all_at(&vec![1; 2 << 20], at).unwrap();
        }
        assert_eq!(disk_bytes(dir.path()), 4 << 20);
    }
}
