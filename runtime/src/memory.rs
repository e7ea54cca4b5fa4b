//! How much memory the system offers to this process.

use std::fs::read_to_string;
use std::path::{Path, PathBuf};

/// Returns the machine's memory in bytes.
pub fn of_machine() -> Option<u64> {
    // SAFETY: the call has no preconditions.
    #[allow(unsafe_code)]
    let pages = unsafe { libc::sysconf(libc::_SC_PHYS_PAGES) };
    u64::try_from(pages).ok()?.checked_mul(rustix::param::page_size() as u64)
}

/// Returns the lowest limit of the process's cgroup and of those above it, in bytes.
pub fn of_cgroup() -> Option<u64> {
    lowest_limit(&read_to_string("/proc/self/cgroup").ok()?, Path::new("/sys/fs/cgroup"))
}

/// Says whether that limit is of a cgroup in which this process is alone.
pub fn has_cgroup_to_itself() -> bool {
    let groups = read_to_string("/proc/self/cgroup").unwrap_or_default();
    is_alone(&groups, Path::new("/sys/fs/cgroup"), std::process::id())
}

fn is_alone(groups: &str, root: &Path, process: u32) -> bool {
    let lowest = limits(groups, root).into_iter().min();
    let processes = lowest.and_then(|(_, dir)| read_to_string(dir.join("cgroup.procs")).ok());
    processes.is_some_and(|all| all.trim() == process.to_string())
}

fn lowest_limit(groups: &str, root: &Path) -> Option<u64> {
    limits(groups, root).into_iter().map(|(bytes, _)| bytes).min()
}

/// Lists the limits with the directories of their groups. A container may see its own group at
/// `root`, whatever path `groups` gives for it.
fn limits(groups: &str, root: &Path) -> Vec<(u64, PathBuf)> {
    let mut limits = Vec::new();
    for (controllers, group) in
        groups.lines().filter_map(|it| it.split_once(':')?.1.split_once(":/"))
    {
        let file = match controllers {
            "" => "memory.max",
            "memory" => "memory.limit_in_bytes",
            _ => continue,
        };
        let dirs = Path::new(group).ancestors().map(|it| root.join(controllers).join(it));
        let limit = |dir: &Path| read_to_string(dir.join(file)).ok()?.trim().parse::<u64>().ok();
        limits.extend(dirs.filter_map(|dir| Some((limit(&dir)?, dir))));
    }
    limits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_above_a_group_counts_in_both_versions() {
        let root = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("a/b/c/memory.max", "max\n"),
            ("a/b/memory.max", "900\n"),
            ("a/memory.max", "700\n"),
            ("memory/memory.limit_in_bytes", "500\n"),
        ] {
            let file = root.path().join(file);
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, text).unwrap();
        }
        let groups = ["0::/a/b/c", "5:cpu:/a\n4:memory:/docker/1\n0::/", "0::/"];
        assert_eq!(groups.map(|it| lowest_limit(it, root.path())), [Some(700), Some(500), None]);
    }

    #[test]
    fn a_limit_is_a_process_s_own_only_if_nobody_else_is_in_its_group() {
        let root = tempfile::tempdir().unwrap();
        let group = root.path().join("slice/node");
        std::fs::create_dir_all(&group).unwrap();
        let write = |file: &str, text| std::fs::write(group.join(file), text).unwrap();
        let is_alone = || is_alone("0::/slice/node", root.path(), 7);
        write("memory.max", "2000");
        write("cgroup.procs", "7\n");
        assert!(is_alone());
        write("cgroup.procs", "7\n8\n");
        assert!(!is_alone());
        write("cgroup.procs", "7\n");
        write("../memory.max", "1000");
        write("../cgroup.procs", "");
        assert!(!is_alone());
    }
}
