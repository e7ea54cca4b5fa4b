//! Entry points for the fuzzer of datagrams, which has to get past authentication.

use std::net::SocketAddr;
use std::time::Instant;

use ring::hmac;
use serde::de::DeserializeOwned;

use super::Receiver;
use crate::transport::key::SessionKey;
use crate::transport::wire::{self, CLEAR, HEADER, Handshake, Kind};

impl<Msg: DeserializeOwned> Receiver<Msg> {
    /// Gives any bytes the checksum, signature or encryption that their header calls for.
    pub fn authenticate(&self, datagram: &mut Vec<u8>, to: SocketAddr) {
        datagram.resize(datagram.len().max(HEADER), 0);
        match self.shared.sessions.keys().first() {
            Some(key) if wire::is_of(Kind::Handshake, datagram) => {
                datagram.resize(HEADER + Handshake::LENGTH, 0);
                datagram[HEADER + 8..][..4].copy_from_slice(&key.number().to_le_bytes());
                let signature = hmac::sign(&key.signer(), datagram);
                datagram.extend_from_slice(signature.as_ref());
            }
            Some(key) if wire::is_of(Kind::Request, datagram) => {
                datagram[CLEAR - 8..CLEAR].copy_from_slice(&u64::from(key.number()).to_le_bytes());
                SessionKey::once(key, 1, 0).seal(datagram, 0);
                datagram.extend_from_slice(&1_u128.to_le_bytes());
            }
            _ => assert!(self.shared.sessions.seal(datagram, to), "there is no session with {to}"),
        }
    }

    /// Reassembles large messages and drops them, without starting their thread.
    pub fn discard_large(&mut self) {
        self.on_large = Some(Box::new(|_, _| ()));
    }

    /// Runs the timers as if the time were `now`.
    pub fn tick_at(&mut self, now: Instant) {
        self.tick(now);
    }
}
