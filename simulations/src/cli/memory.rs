//! How much memory this process can use. In a container or a batch job, that may be less than the machine has free.

use std::{fs, path::Path};

/// The free memory in bytes, but at most the limit of this process's control group. `root` is the root of the file
/// system. `None` if the system reports neither.
pub(super) fn available(root: &Path) -> Option<u64> {
    let groups = fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    let limits = groups.lines().filter_map(|line| limit(root, line));
    limits.chain(free(root)).min()
}

fn free(root: &Path) -> Option<u64> {
    let text = fs::read_to_string(root.join("proc/meminfo")).ok()?;
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix("MemAvailable:"))?;
    let kib: u64 = line.split_whitespace().next()?.parse().ok()?;
    Some(kib * 1_024)
}

/// The lowest limit of a group and its parents. `line` is from `/proc/self/cgroup`.
fn limit(root: &Path, line: &str) -> Option<u64> {
    let (controller, group) = line.split_once(':')?.1.split_once(":/")?;
    let file = match controller {
        "" => "memory.max",
        "memory" => "memory.limit_in_bytes",
        _ => return None,
    };
    let top = root.join("sys/fs/cgroup").join(controller);
    let read = |group| {
        fs::read_to_string(top.join(group).join(file))
            .ok()?
            .trim()
            .parse()
            .ok()
    };
    Path::new(group).ancestors().filter_map(read).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_counts_in_both_versions_of_control_groups() {
        let root = tempfile::tempdir().unwrap();
        for (file, text, expected) in [
            ("proc/meminfo", "MemAvailable:  4 kB", 4_096),
            ("proc/self/cgroup", "4:memory:/job\n0::/job/step", 4_096),
            ("sys/fs/cgroup/job/step/memory.max", "max\n", 4_096),
            ("sys/fs/cgroup/job/memory.max", "3000\n", 3_000),
            (
                "sys/fs/cgroup/memory/memory.limit_in_bytes",
                "2000\n",
                2_000,
            ),
        ] {
            let path = root.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
            assert_eq!(available(root.path()), Some(expected), "{file}");
        }
    }
}
