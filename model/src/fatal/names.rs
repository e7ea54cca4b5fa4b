//! Sends and records the names of long commands.

use crate::busy::INTERVAL;
use crate::extension::Extension;
use crate::rule::{Keeps, Rule, Rules};
use stateright::actor::Id;
use std::collections::BTreeMap;
use std::time::Duration;

/// How often a name is withdrawn.
const WITHDRAWALS: u8 = 4;

/// The age of a name from which its node counts as failed. Coordinators wait longer than this.
const SILENCE: Duration = Duration::from_millis(150);

/// The age at which a name is forgotten.
const FORGOTTEN: Duration = Duration::from_secs(600);

/// What a node says about the command that it executes.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct Announcer {
    /// The command of the last observation, and when it was first seen.
    command: Option<u64>,
    since: Duration,
    withdrawals_left: u8,
}

impl Announcer {
    /// Takes the command that is running, once in an [`INTERVAL`]. Returns the message to send.
    pub fn on_observation(
        &mut self,
        command: Option<u64>,
        now: Duration,
        rules: Rules,
    ) -> Option<Extension> {
        if command != self.command {
            (self.command, self.since) = (command, now);
        }
        if command.is_some() && now >= self.since + INTERVAL {
            self.withdrawals_left = WITHDRAWALS;
            return rules.keeps(Rule::CommandNamed).then_some(Extension::Executing { command });
        }
        self.withdrawals_left = self.withdrawals_left.checked_sub(1)?;
        rules.keeps(Rule::NameWithdrawn).then_some(Extension::Executing { command: None })
    }
}

/// The command that each replica has named last, and when that message arrived.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct Named(BTreeMap<Id, (u64, Duration)>);

impl Named {
    /// Records a name or its withdrawal, and ignores any other message.
    pub fn on_message(&mut self, replica: Id, msg: &Extension, now: Duration) {
        if let Extension::Executing { command } = *msg {
            self.0.remove(&replica);
            self.0.extend(command.map(|command| (replica, (command, now))));
        }
    }

    /// Returns the commands that the replica `own` must refuse in a batch. A write reaches a second
    /// head only when the first was removed.
    pub fn refused(&self, own: Id, is_read: bool, now: Duration, rules: Rules) -> Vec<u64> {
        let waits = is_read && rules.keeps(Rule::ReadAwaitsSilence);
        let ages = if waits { SILENCE } else { Duration::ZERO }..FORGOTTEN;
        let others = self.0.iter().filter(|(replica, _)| **replica != own).map(|(_, named)| named);
        others.filter(|(_, at)| ages.contains(&now.saturating_sub(*at))).map(|it| it.0).collect()
    }

    /// Returns whether a live replica is executing a long command.
    pub fn is_any_running(&self, now: Duration) -> bool {
        self.0.values().any(|(_, at)| now < *at + SILENCE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn a_long_command_is_named_and_then_withdrawn_four_times() {
        let mut announcer = Announcer::default();
        for (command, now, said) in [
            (None, 100, None),
            (Some(7), 150, None),
            (Some(7), 199, None),
            (Some(7), 200, Some(Some(7))),
            (Some(8), 250, Some(None)),
            (None, 300, Some(None)),
            (None, 350, Some(None)),
            (None, 400, Some(None)),
            (None, 450, None),
        ] {
            let expected = said.map(|command| Extension::Executing { command });
            assert_eq!(
                announcer.on_observation(command, ms(now), Rules::default()),
                expected,
                "{now}"
            );
        }
    }

    #[test]
    fn only_the_standing_name_of_another_replica_is_fatal() {
        let mut named = Named::default();
        assert!(!named.is_any_running(ms(0)));
        named.on_message(1.into(), &Extension::Executing { command: Some(7) }, ms(10));
        named.on_message(1.into(), &Extension::Busy, ms(20));
        for (own, is_read, now, fatal) in [
            (0, false, 10, &[7][..]),
            (1, false, 10, &[]),
            (0, true, 159, &[]),
            (0, true, 160, &[7]),
            (0, false, 600_009, &[7]),
            (0, false, 600_010, &[]),
        ] {
            assert_eq!(
                named.refused(own.into(), is_read, ms(now), Rules::default()),
                fatal,
                "{now}"
            );
        }
        assert_eq!([159, 160].map(|now| named.is_any_running(ms(now))), [true, false]);
        named.on_message(1.into(), &Extension::Executing { command: None }, ms(30));
        assert_eq!(named, Named::default());
    }
}
