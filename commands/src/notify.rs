//! Keyspace notifications. Their flags are a row, so that every head has the same.

use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::NOTIFICATIONS;
use crate::message::MessageKind;
use crate::reply::Reply;
use crate::rows::Table;

/// The letters of `notify-keyspace-events`. Each stands for the bit of its place, which is stored.
const LETTERS: &[u8] = b"g$lshzxetdnKEm";

/// The bits for which `A` stands.
const ALL: u16 = (1 << 10) - 1;
const KEYSPACE: u16 = 1 << 11;
const KEYEVENT: u16 = 1 << 12;

/// A class of events, by its place in [`LETTERS`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum Class {
    Generic = 0,
    String = 1,
    List = 2,
    Set = 3,
    Hash = 4,
    SortedSet = 5,
    Expired = 6,
    Stream = 8,
    New = 10,
}

impl Context<'_> {
    /// Publishes that `event` happened to a key of the selected database, if its class is enabled.
    pub fn notify(&mut self, class: Class, event: &str, key: &[u8]) -> Result<()> {
        let flags = self.notification_flags()?;
        if flags >> class as u16 & 1 == 0 {
            return Ok(());
        }
        let event = event.as_bytes();
        let forms = [(KEYSPACE, "keyspace", key, event), (KEYEVENT, "keyevent", event, key)];
        for (_, form, subject, payload) in forms.into_iter().filter(|it| flags & it.0 != 0) {
            let channel = [format!("__{form}@{}__:", self.db).as_bytes(), subject].concat();
            self.publish(MessageKind::Plain, &channel, payload)?;
        }
        Ok(())
    }

    fn notification_flags(&mut self) -> Result<u16> {
        if let Some(flags) = self.notifications {
            return Ok(flags);
        }
        let row = self.buffer.get(Table::Parts, &[NOTIFICATIONS])?;
        let flags = row.and_then(|row| row.value.first_chunk().copied());
        Ok(*self.notifications.insert(flags.map_or(0, u16::from_be_bytes)))
    }
}

/// The setting, as `CONFIG GET` shows it.
pub(crate) fn get(context: &mut Context) -> Result {
    let mut flags = context.notification_flags()?;
    let mut letters = Vec::new();
    if flags & ALL == ALL {
        letters.push(b'A');
        flags &= !ALL;
    }
    letters.extend((0..).zip(LETTERS).filter(|(bit, _)| flags >> bit & 1 == 1).map(|it| it.1));
    Ok(Reply::bulk(letters))
}

pub(crate) fn set(context: &mut Context, letters: &[u8]) -> Result {
    let bits = |letter: &u8| match letter {
        b'A' => Some(ALL),
        _ => LETTERS.iter().position(|known| known == letter).map(|bit| 1 << bit),
    };
    let flags = letters.iter().try_fold(0, |flags, letter| Some(flags | bits(letter)?));
    let flags: u16 = flags.ok_or(Error::fixed(
        "ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - \
         Invalid event class character. Use 'Ag$lshzxeKEtmdn'.",
    ))?;
    let value = (flags != 0).then(|| flags.to_be_bytes().into());
    context.buffer.write(Table::Parts, &[NOTIFICATIONS], value)?;
    context.notifications = None;
    Ok(Reply::OK)
}
