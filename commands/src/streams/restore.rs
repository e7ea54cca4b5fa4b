//! `XGROUP RESTORE`, for what no command of Redis can recreate: a consumer's times, and a pending
//! entry that has been deleted from the stream.

use super::group::Pending;
use super::id::Id;
use super::named_group;
use super::stream::Stream;
use crate::args::integer;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::reply::Reply;

pub(super) fn consumer(context: &mut Context, words: &[&[u8]]) -> Result {
    let (entries, []) = words[7..].as_chunks() else { return Err(Error::SYNTAX) };
    let stream = Stream::open(context, words[2])?.ok_or(Error::NO_SUCH_KEY)?;
    let mut group = named_group(context, &stream, words[3])?;
    let owner = group.see(context, words[4])?;
    let consumer = group.consumer(context, owner)?;
    (consumer.seen, consumer.active) = (integer(words[5])?.max(0), integer(words[6])?.max(-1));
    for [id, time, deliveries] in entries {
        let (id, time) = (Id::parse(id)?, integer(time)?.max(0));
        let (old, deliveries) = (group.find_pending(context, id)?, integer(deliveries)? as u64);
        group.assign(context, old, Pending { id, owner, time, deliveries })?;
    }
    group.save(context).map(|()| Reply::OK)
}
