//! Wire format of the probes and probe replies (*echoes*) used for MTU discovery and flow control
//! on a [path](super::path). QUIC uses them to learn whether a peer's short datagrams pass.
//!
//! So that Chainring 0.1.0 ignores them, probes and replies have the usual
//! [header](crate::transport::wire) and look like an acknowledgement with an unknown nonce. Long
//! probes look like an oversized greeting.
//!
//! | bytes | meaning |
//! |---|---|
//! | 8, 8 | the `Id` of an actor on the sending node, and of an actor on the receiving node |
//! | 8 | `CHRPROBE` or `CHR-ECHO` |
//! | 8 | number of the probe |
//! | 8 | how much had been sent before the probe |
//! | 4 | length of the probe's datagram |
//! | 4 | in a reply: how many bytes of the replier's socket buffer the prober may fill |
//! | rest | in a probe: zero padding |

use stateright::actor::Id;

use crate::transport::LONGEST_GREETING;
use crate::transport::wire::{self, HEADER, Kind};

/// Magic numbers that identify a probe and a probe reply, respectively.
const NAMES: [u64; 2] = [u64::from_le_bytes(*b"CHRPROBE"), u64::from_le_bytes(*b"CHR-ECHO")];

/// A probe for MTU discovery and flow control, or the reply to such a probe (an *echo*).
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(in crate::transport) struct Probe {
    pub src: Id,
    pub dst: Id,
    pub is_echo: bool,
    pub number: u64,
    pub mark: u64,
    pub length: u32,
    pub share: u32,
}

impl Probe {
    /// Length in bytes of a probe datagram without padding.
    pub const SHORT: usize = HEADER + 48;

    /// The number of QUIC's probes. Those of a path count up from a random one.
    const BESIDE_QUIC: u64 = u64::MAX;

    /// Returns the short probe that goes with an attempt to open a QUIC connection. Its `mark`
    /// tells the attempts apart.
    pub fn beside_quic(src: Id, mark: u64) -> Self {
        let length = Self::SHORT as u32;
        Probe { src, dst: src, is_echo: false, number: Self::BESIDE_QUIC, mark, length, share: 0 }
    }

    /// Returns whether this is the reply to such a probe.
    pub fn is_for_quic(&self) -> bool {
        self.is_echo && self.number == Self::BESIDE_QUIC
    }

    /// Encodes the probe as an unencrypted datagram.
    pub fn datagram(&self, cluster: u64) -> Vec<u8> {
        let length = if self.is_echo { Self::SHORT } else { self.length as usize };
        let mut datagram = Vec::with_capacity(length);
        wire::begin(&mut datagram, kind_of(length - HEADER), cluster);
        let [src, dst] = [self.src, self.dst].map(|id| usize::from(id) as u64);
        let sizes = u64::from(self.length) | u64::from(self.share) << 32;
        for word in [src, dst, NAMES[usize::from(self.is_echo)], self.number, self.mark, sizes] {
            datagram.extend_from_slice(&word.to_le_bytes());
        }
        datagram.resize(length, 0);
        datagram
    }

    /// Parses a datagram's body. Returns `None` if it is neither a probe nor a probe reply.
    pub fn read(kind: Kind, body: &[u8]) -> Option<Self> {
        if kind != kind_of(body.len()) {
            return None;
        }
        let words: &[[u8; 8]; 6] = body.as_chunks().0.first_chunk()?;
        let [src, dst, name, number, mark, sizes] = words.map(u64::from_le_bytes);
        let is_echo = NAMES.iter().position(|known| *known == name)? == 1;
        let id = |id: u64| usize::try_from(id).ok().map(Id::from);
        let (src, dst, length, share) = (id(src)?, id(dst)?, sizes as u32, (sizes >> 32) as u32);
        let is_whole = is_echo || length as usize == HEADER + body.len();
        is_whole.then_some(Probe { src, dst, is_echo, number, mark, length, share })
    }

    /// Returns the reply to this probe. `share` is how many bytes of this node's socket buffer the
    /// probing node may fill.
    pub fn echo(&self, share: usize) -> Self {
        let share = u32::try_from(share).unwrap_or(u32::MAX);
        Probe { src: self.dst, dst: self.src, is_echo: true, share, ..*self }
    }
}

fn kind_of(body: usize) -> Kind {
    if body > LONGEST_GREETING { Kind::Greeting } else { Kind::Acknowledgement }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::wire::Acknowledgement;

    #[test]
    fn probes_come_back_and_are_harmless_where_they_are_not_known() {
        let (src, dst) = (Id::from(1), Id::from(2));
        for length in [Probe::SHORT as u32, 1232, 65_507] {
            let probe = Probe { src, dst, is_echo: false, number: 3, mark: 4, length, share: 0 };
            for probe in [probe, probe.echo(5)] {
                let datagram = probe.datagram(9);
                let (kind, body) = (wire::header(&datagram, 9).unwrap().kind, &datagram[HEADER..]);
                assert_eq!(Probe::read(kind, body), Some(probe));
                match kind {
                    Kind::Greeting => assert!(body.len() > LONGEST_GREETING),
                    _ => assert_eq!(Acknowledgement::read(body).unwrap().src, probe.src),
                }
            }
        }
    }
}
