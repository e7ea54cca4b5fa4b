//! `LCS`: the longest common subsequence, by dynamic programming.

use super::bytes;
use crate::args::{integer, is};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::layout::Kind;
use crate::reply::Reply;

/// How many cells of the table count as one unit of work.
const CELLS_PER_WORK: usize = 32;

pub(super) fn lcs(context: &mut Context, words: &[&[u8]]) -> Result {
    let values = [context.find(words[1])?, context.find(words[2])?];
    if values.iter().flatten().any(|value| value.kind != Kind::String) {
        return Err(Error::fixed("ERR The specified keys must contain string values"));
    }
    let (mut len, mut idx, mut with_lengths, mut shortest) = (false, false, false, 0);
    let mut options = words[3..].iter();
    while let Some(word) = options.next() {
        match word {
            _ if is(word, "LEN") => len = true,
            _ if is(word, "IDX") => idx = true,
            _ if is(word, "WITHMATCHLEN") => with_lengths = true,
            _ if is(word, "MINMATCHLEN") => {
                shortest = integer(options.next().ok_or(Error::SYNTAX)?)?
            }
            _ => return Err(Error::SYNTAX),
        }
    }
    if len && idx {
        let text = "ERR If you want both the length and indexes, please just use IDX.";
        return Err(Error::fixed(text));
    }
    let [a, b] = values.map(|value| bytes(context, &value).map(Option::unwrap_or_default));
    let (a, b) = (&*a?, &*b?);
    let cells = (a.len() + 1).saturating_mul(b.len() + 1);
    context.buffer.held += cells * size_of::<u16>();
    context.spend(cells / CELLS_PER_WORK)?;
    let pairs = common_places(a, b);
    if len {
        return Ok(Reply::count(pairs.len()));
    }
    if !idx {
        return Ok(Reply::bulk(pairs.iter().rev().map(|(i, _)| a[*i]).collect::<Vec<_>>()));
    }
    let runs = pairs.chunk_by(|later, earlier| *later == (earlier.0 + 1, earlier.1 + 1));
    let matches = runs.filter(|run| run.len() as i64 >= shortest).map(|run| {
        let range = |end: usize| Reply::Array([end + 1 - run.len(), end].map(Reply::count).into());
        let mut parts = vec![range(run[0].0), range(run[0].1)];
        parts.extend(with_lengths.then(|| Reply::count(run.len())));
        Reply::Array(parts)
    });
    Ok(Reply::Map(vec![
        (Reply::text("matches"), Reply::Array(matches.collect())),
        (Reply::text("len"), Reply::count(pairs.len())),
    ]))
}

/// The places in `a` and `b` of each byte of the subsequence, from the last to the first.
fn common_places(a: &[u8], b: &[u8]) -> Vec<(usize, usize)> {
    let width = b.len() + 1;
    // The bounds on work and memory keep the shorter string far below 65,536 bytes.
    let mut lengths = vec![0_u16; (a.len() + 1) * width];
    for (i, x) in a.iter().enumerate() {
        let (above, row) = lengths[i * width..].split_at_mut(width);
        for (j, y) in b.iter().enumerate() {
            row[j + 1] = if x == y { above[j] + 1 } else { above[j + 1].max(row[j]) };
        }
    }
    let (mut i, mut j, mut pairs) = (a.len(), b.len(), Vec::new());
    while i > 0 && j > 0 {
        if a[i - 1] == b[j - 1] {
            (i, j) = (i - 1, j - 1);
            pairs.push((i, j));
        } else if lengths[(i - 1) * width + j] > lengths[i * width + j - 1] {
            i -= 1;
        } else {
            j -= 1;
        }
    }
    pairs
}
