//! Keeps a file that is only partly written from widening a user's rights.
//!
//! A user's `keys`, `channels` and `password` restrict it, and each may be left out. If a file ends
//! within a `[[user]]` table, nothing shows whether such a line is still to come.

use super::{Cluster, ClusterFile, Tuning, UserConfig};
use std::collections::BTreeMap;

/// The users as a node has last applied them.
pub(crate) struct Restrictions(BTreeMap<String, (UserConfig, Option<Vec<String>>)>);

impl Restrictions {
    pub fn of(cluster: &Cluster, tuning: &Tuning) -> Self {
        let mut users = Restrictions(BTreeMap::new());
        users.remember(cluster, tuning);
        users
    }

    /// A user that a file lacks is remembered, since a later part of that file may have it.
    fn remember(&mut self, cluster: &Cluster, tuning: &Tuning) {
        for user in &cluster.users {
            let channels = tuning.channels.get(&user.name).cloned();
            self.0.insert(user.name.clone(), (user.clone(), channels));
        }
    }

    /// Gives the file's last table the restrictions that it had and now lacks. `cluster` and
    /// `tuning` were parsed from `text`. Returns a warning if there were any.
    pub fn keep(
        &mut self,
        text: &str,
        cluster: &mut Cluster,
        tuning: &mut Tuning,
    ) -> Option<String> {
        let last = cluster.users.last_mut().filter(|_| ends_with_user(text));
        let warning = last.and_then(|user| self.restore(user, tuning));
        self.remember(cluster, tuning);
        warning
    }

    /// Returns whether a file ends in the table of a user that is new, or gets a further
    /// permission. Such a user has no earlier restrictions to keep.
    pub fn grants_at_end(&self, file: &ClusterFile) -> bool {
        file.cluster().users.last().filter(|_| ends_with_user(file.text())).is_some_and(|user| {
            let before = self.0.get(&user.name).map_or(&[][..], |(before, _)| &before.may);
            user.may.iter().any(|permission| !before.contains(permission))
        })
    }

    fn restore(&self, user: &mut UserConfig, tuning: &mut Tuning) -> Option<String> {
        let (before, channels) = self.0.get(&user.name)?;
        let mut kept = Vec::new();
        if user.password.is_none() && before.password.is_some() {
            user.password.clone_from(&before.password);
            kept.push("`password`");
        }
        if user.keys.is_none() && before.keys.is_some() {
            user.keys.clone_from(&before.keys);
            kept.push("`keys`");
        }
        if let Some(channels) =
            channels.as_ref().filter(|_| !tuning.channels.contains_key(&user.name))
        {
            tuning.channels.insert(user.name.clone(), channels.clone());
            kept.push("`channels`");
        }
        (!kept.is_empty()).then(|| {
            format!(
                "user {} keeps its {}, because the cluster file ends in its table, and may be \
                 only partly written: to lift that, move the table above another, or restart",
                user.name,
                kept.join(" and ")
            )
        })
    }
}

fn ends_with_user(text: &str) -> bool {
    let header = text.lines().map(str::trim).rfind(|line| line.starts_with('['));
    header.is_some_and(|it| it.replace([' ', '\t', '"', '\''], "").starts_with("[[user]]"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "cluster = 1\nprotocol = 'chain'\n\
        [[node]]\nid = 1\nudp = '127.0.0.1:1'\nresp = '127.0.0.1:2'\n\
        replica = 0\ngateway = 1\ndoor = 2\n\
        [[user]]\nname = 'default'\nmay = ['read']\nkeys = ['a*']\nchannels = ['b*']\n";

    fn read(text: &str) -> Option<(Cluster, Tuning)> {
        Cluster::parse(text).ok().zip(Tuning::parse(text).ok())
    }

    #[test]
    fn no_beginning_of_a_file_lifts_a_restriction() {
        let (cluster, tuning) = read(FILE).unwrap();
        let mut restrictions = Restrictions::of(&cluster, &tuning);
        let mut warnings = 0;
        for text in (0..=FILE.len()).map(|end| &FILE[..end]) {
            let Some((mut cut, mut of_cut)) = read(text) else { continue };
            warnings += restrictions.keep(text, &mut cut, &mut of_cut).iter().count();
            for user in &cut.users {
                assert_eq!(
                    (&user.keys, &of_cut.channels),
                    (&cluster.users[0].keys, &tuning.channels)
                );
            }
        }
        assert!(warnings > 0);
        let grants = |text| restrictions.grants_at_end(&ClusterFile::parse(text).unwrap());
        assert!(!grants(FILE.to_string()));
        assert!(grants(FILE.replace("'read'", "'read', 'write'")));
        let lifted = FILE.replace("keys = ['a*']\n", "") + "[limits]\n";
        let (mut cluster, mut tuning) = read(&lifted).unwrap();
        assert_eq!(restrictions.keep(&lifted, &mut cluster, &mut tuning), None);
        assert_eq!(cluster.users[0].keys, None);
    }
}
