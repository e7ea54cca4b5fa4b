//! Sends Sentinel's `+switch-master` event to a connection that has subscribed to it.
//!
//! Each node reports itself as the master. When another node fails, this node announces a switch
//! from the failed node to itself, which moves clients whose connection to the failed node hangs
//! instead of closing. A node outside its chain names a ready peer in its place. A node that cannot
//! reach half of the cluster announces nothing, since it may itself be partitioned.

use super::{Connection, Finished};
use crate::address::Address;
use crate::resp::commands::sentinel::ready_peer;
use crate::resp::topic::Topic;
use crate::resp::words::pattern;
use crate::resp::{ClientAddresses, Unready};
use chainring_commands::Reply;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

const CHANNEL: &str = "+switch-master";

/// The interval at which the set of failed nodes is polled.
const INTERVAL: Duration = Duration::from_millis(250);

/// The address of the old master, and that of the new one.
pub(in crate::resp) type Switch = [Address; 2];

impl Connection {
    /// Starts watching for node failures if the connection has subscribed to `+switch-master`.
    pub(super) fn watch_switches(&mut self) {
        if std::mem::take(&mut self.settings.subscriptions.has_new)
            && !self.awaits_switch
            && !self.headings().is_empty()
        {
            self.watch_from(self.service.gone());
        }
    }

    /// Queues a `+switch-master` message for each of `switches`, and keeps watching for node
    /// failures while the client is subscribed.
    pub(super) fn publish_switches(&mut self, switches: &[Switch], gone: BTreeSet<u32>) {
        let (headings, names) = (self.headings(), self.shared.info_cache.masters());
        self.awaits_switch = false;
        if headings.is_empty() || self.closing {
            return;
        }
        let mut messages = Vec::new();
        for ([old, new], name) in switches.iter().flat_map(|it| names.iter().map(move |n| (it, n)))
        {
            let text =
                format!("{name} {} {} {} {}", old.host(), old.port(), new.host(), new.port());
            for heading in &headings {
                let rest = [Reply::text(CHANNEL), Reply::text(&text)];
                messages.push(Reply::Array([&heading[..], &rest].concat()));
            }
        }
        if !messages.is_empty() {
            self.push(Reply::Pushes(messages));
        }
        self.watch_from(gone);
    }

    fn watch_from(&mut self, before: BTreeSet<u32>) {
        let (service, local) = (Arc::clone(&self.service), self.client.local);
        let mode = self.shared.mode.clone();
        self.awaits_switch = true;
        self.running.push(Box::pin(async move {
            let mut gone = before.clone();
            while gone == before {
                tokio::time::sleep(INTERVAL).await;
                gone = service.gone();
            }
            let ClientAddresses { own, others } = service.doors();
            let own = service.announced(None).or(own.map(Address::from));
            let own = own.filter(Address::is_specified).unwrap_or_else(|| local.into());
            let address = |(node, at): &(u32, SocketAddr)| {
                service.announced(Some(*node)).unwrap_or((*at).into())
            };
            let new = match mode.unready(&*service) {
                _ if 2 * gone.len() > others.len() => None,
                Some(Unready::CutOff) => None,
                Some(unready) if !unready.is_last_resort() => ready_peer(&mode, &*service),
                _ => Some(own),
            };
            let left = others.iter().filter(|it| gone.contains(&it.0) && !before.contains(&it.0));
            let switches = left.filter_map(|old| Some([address(old), new.clone()?])).collect();
            Finished::Switched(switches, gone)
        }));
    }

    /// Returns the message prefix (`message`, or `pmessage` and the pattern) for each subscription
    /// that matches `+switch-master`.
    fn headings(&self) -> Vec<Vec<Reply>> {
        let names = |topic| self.settings.subscriptions.names(topic);
        let covers = |text: &&Vec<u8>| pattern(text).is_ok_and(|it| it.matches(CHANNEL.as_bytes()));
        // A pattern such as `*` may be meant only for application channels. It receives the event
        // only if the connection has used `SENTINEL`, or the pattern starts with `+s`.
        let is_meant = |text: &&Vec<u8>| self.settings.is_of_sentinel || text.starts_with(b"+s");
        let patterns = names(Topic::Pattern).iter().filter(is_meant).filter(covers);
        let mut all: Vec<_> =
            patterns.map(|text| vec![Reply::text("pmessage"), Reply::bulk(text.clone())]).collect();
        if names(Topic::Channel).contains(CHANNEL.as_bytes()) {
            all.push(vec![Reply::text("message")]);
        }
        all
    }
}
