//! The released methods for fatal commands, which take the released enum of rules.

use crate::extension::Extension;
use crate::fatal::{Announcer, Named, Rule};
use crate::rule::Rules;
use stateright::actor::Id;
use std::time::Duration;

impl Announcer {
    /// Works like [`Self::on_observation`].
    pub fn observe(
        &mut self,
        command: Option<u64>,
        now: Duration,
        without: Option<Rule>,
    ) -> Option<Extension> {
        self.on_observation(command, now, Rules::lacking(without))
    }
}

impl Named {
    /// Works like [`Self::refused`].
    pub fn fatal(&self, own: Id, is_read: bool, now: Duration, without: Option<Rule>) -> Vec<u64> {
        self.refused(own, is_read, now, Rules::lacking(without))
    }
}
