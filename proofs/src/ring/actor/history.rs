//! Records a group in a history as the messages of its keys.

use super::singles;
use crate::history::{History, Recorder};
use chainring_model::extension::Packet;
use chainring_model::kv::{Key, Op, Outcome};
use chainring_model::ring::Msg;
use stateright::actor::Envelope;

impl History {
    /// Records each of a group's messages.
    fn with_each(
        &self,
        Envelope { src, dst, msg }: Envelope<&Packet<Msg>>,
        record: fn(&History, Envelope<&Msg>) -> Option<History>,
    ) -> Option<History> {
        if let Some(msg) = msg.released() {
            return record(self, Envelope { src, dst, msg });
        }
        singles(msg).iter().fold(None, |last: Option<History>, msg| {
            record(last.as_ref().unwrap_or(self), Envelope { src, dst, msg }).or(last)
        })
    }
}

impl Recorder<Packet<Msg>> for History {
    fn earlier(&self) -> Vec<(Key, Op, Option<Outcome>)> {
        Recorder::<Msg>::earlier(self)
    }

    fn sent(&self, envelope: Envelope<&Packet<Msg>>) -> Option<Self> {
        self.with_each(envelope, Recorder::<Msg>::sent)
    }

    fn received(&self, envelope: Envelope<&Packet<Msg>>) -> Option<Self> {
        self.with_each(envelope, Recorder::<Msg>::received)
    }

    fn heeds(msg: &Packet<Msg>) -> bool {
        let heeds = <History as Recorder<Msg>>::heeds;
        msg.released().map_or_else(|| singles(msg).iter().any(heeds), heeds)
    }
}
