//! How much memory the system offers to this process.

use std::fs::read_to_string;
use std::path::Path;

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

/// A container may see its own group at `root`, whatever path `groups` gives for it.
fn lowest_limit(groups: &str, root: &Path) -> Option<u64> {
    let limit = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
        let file = match controllers {
            "" => "memory.max",
            "memory" => "memory.limit_in_bytes",
            _ => return None,
        };
        let files =
            Path::new(group).ancestors().map(|it| root.join(controllers).join(it).join(file));
        files.filter_map(|file| read_to_string(file).ok()?.trim().parse::<u64>().ok()).min()
    };
    groups.lines().filter_map(limit).min()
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
}
