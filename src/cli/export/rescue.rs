//! The notice of `chainring export --store`: how recent a node's stored keys are, and what may be
//! missing.

use chainring::config::Protocol;
use chainring::node::stores::{History, Rescue};
use std::path::Path;
use std::time::Duration;

/// Returns the notice for keys exported from this node directory.
pub fn words(dir: &Path, rescue: &Rescue) -> String {
    let Rescue { cluster, epoch, history, written, .. } = rescue;
    let mut said =
        format!("They are from the disk of a node of cluster {cluster}, {}", dir.display());
    if let Some(History { last, .. }) = history {
        said += &format!(", up to entry {last} of its chain");
    }
    said += &format!(".\nThe newest view that the node knew is that of epoch {epoch}");
    if let Some(written) = written {
        // If the clock was set back, show an age of zero.
        said += &format!("; it last wrote {} ago", time(written.elapsed().unwrap_or_default()));
    }
    said += &format!(".\n{}", worth(rescue));
    if let Some(History { unsure: unsure @ 1.., .. }) = history {
        said += &format!(
            "\nWrites that were in flight are included ({unsure}): some may never have been \
             acknowledged."
        );
    }
    if let Some((chain, chains)) = rescue.chain {
        // A store knows only the chains that the cluster began with.
        let of = if chain <= chains { format!(" of {chains}") } else { String::new() };
        said += &format!(
            "\nThese are the keys of chain {chain}{of}: the others are on the disks of other nodes."
        );
    } else if rescue.protocol == Protocol::Chain {
        said += "\nKeys that have moved to another chain are on the disks of that chain's nodes.";
    }
    said
}

/// Describes how current a node's keys are, from its role in its last view.
fn worth(rescue: &Rescue) -> &'static str {
    match (rescue.protocol, rescue.is_member, rescue.is_whole) {
        (Protocol::Chain, true, _) => {
            "It was a member in that view. So every acknowledged write of its chain is included, \
             unless the chain later continued without this node, which its disk cannot show. If \
             you have several disks, use the one with the highest epoch."
        }
        (Protocol::Chain, false, true) => {
            "It was NOT a member in that view: writes acknowledged after it left the chain are \
             missing. The disk of a member has more."
        }
        (Protocol::Chain, false, false) => {
            "It was NOT a member in that view, and was in the middle of a state transfer: keys \
             may be missing or stale. The disk of a member has more."
        }
        (Protocol::Ring, true, true) => {
            "It was in the ring. Each key of its ranges has this node's last value: the other \
             replicas may have acknowledged newer writes, and unacknowledged writes may be \
             included."
        }
        (Protocol::Ring, true, false) => {
            "It was in the ring, and was still fetching keys of its ranges: some may be missing. \
             The others have this node's last value, and the other replicas may have \
             acknowledged newer writes."
        }
        (Protocol::Ring, false, _) => {
            "It was NOT in the ring any more: its values are stale, and may include deleted keys. \
             The disk of a member has newer ones."
        }
    }
}

/// Formats a duration in the largest unit that fits into it at least twice.
fn time(time: Duration) -> String {
    const MINUTE: u64 = 60;
    const HOUR: u64 = 60 * MINUTE;
    const DAY: u64 = 24 * HOUR;
    let seconds = time.as_secs();
    let (unit, name) = match seconds / 2 {
        DAY.. => (DAY, "days"),
        HOUR.. => (HOUR, "hours"),
        MINUTE.. => (MINUTE, "minutes"),
        _ => return "less than two minutes".to_string(),
    };
    format!("{} {name}", seconds / unit)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::SystemTime;

    fn rescue(protocol: Protocol, is_member: bool) -> Rescue {
        Rescue {
            cluster: 81,
            protocol,
            chain: None,
            epoch: 4,
            is_member,
            is_whole: true,
            history: None,
            written: None,
            pairs: Box::new(std::iter::empty()),
        }
    }

    #[test]
    fn old_and_unsure_data_is_called_so() {
        let dir = Path::new("data/node-3");
        let member = Rescue {
            history: Some(History { last: 905, unsure: 3 }),
            written: Some(SystemTime::now() - Duration::from_secs(7500)),
            ..rescue(Protocol::Chain, true)
        };
        let said = words(dir, &member);
        for part in [
            "a node of cluster 81, data/node-3, up to entry 905 of its chain.\n",
            "epoch 4; it last wrote 2 hours ago.\nIt was a member",
            "\nWrites that were in flight are included (3)",
        ] {
            assert!(said.contains(part), "{said}");
        }
        let left_out = Rescue {
            history: Some(History { last: 905, unsure: 0 }),
            chain: Some((1, 2)),
            ..rescue(Protocol::Chain, false)
        };
        let said = words(dir, &left_out);
        assert!(said.contains("NOT a member") && !said.contains("in flight"), "{said}");
        assert!(said.contains("chain 1 of 2"), "{said}");
        assert!(words(dir, &rescue(Protocol::Ring, false)).contains("NOT in the ring"));
    }

    #[test]
    fn times_have_a_unit_that_fits() {
        for (seconds, said) in [
            (119, "less than two minutes"),
            (120, "2 minutes"),
            (7199, "119 minutes"),
            (7200, "2 hours"),
            (3 * 86_400, "3 days"),
        ] {
            assert_eq!(time(Duration::from_secs(seconds)), said);
        }
    }
}
