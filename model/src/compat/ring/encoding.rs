//! The second meanings of some values of the released [`Msg`].

use super::Msg;
use crate::coordinator::{self, msg::Ask};
use crate::encoding::Route;
use crate::kv;
use crate::ring::msg::{Behind, Scan};

/// The messages that have no [`Msg`] variant of their own, and are encoded as a special case of
/// another variant.
#[derive(Clone, Debug, PartialEq)]
pub enum Message {
    /// A node asks its in-process client to rewrite a key's current value under a new ballot.
    Rewrite { epoch: u64, key: kv::Key },
    /// Checks that a node is alive. It is encoded as a scan past the last key, so the answer is
    /// short.
    Ping { epoch: u64 },
    /// Wakes a node's actor without any effect. It is encoded as a request for a view that cannot
    /// exist.
    Wake,
}

impl Message {
    /// Decodes `msg` for the given kind of receiver. Returns `None` for an ordinary message.
    pub fn decode(msg: &Msg, route: Route) -> Option<Self> {
        match *msg {
            Msg::Behind(Behind { epoch, ref key }) if route == Route::ToClient => {
                Some(Self::Rewrite { epoch, key: key.clone() })
            }
            Msg::Scan(Scan { epoch, ticket: u64::MAX, .. }) => Some(Self::Ping { epoch }),
            Msg::Views(coordinator::Msg::Ask(Ask { epoch: u64::MAX })) => Some(Self::Wake),
            _ => None,
        }
    }

    /// Returns the `Msg` to send.
    pub fn encode(self) -> Msg {
        match self {
            Self::Rewrite { epoch, key } => Msg::Behind(Behind { epoch, key }),
            Self::Ping { epoch } => {
                let after = Some((u64::MAX, kv::Key::from("")));
                Msg::Scan(Scan { epoch, ticket: u64::MAX, after, limit: 1 })
            }
            Self::Wake => Msg::Views(coordinator::Msg::Ask(Ask { epoch: u64::MAX })),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_decoded_as_it_was_meant() {
        let rewrite = Message::Rewrite { epoch: 5, key: "x".into() };
        assert_eq!(Message::decode(&rewrite.clone().encode(), Route::ToPeer), None);
        for meaning in [rewrite, Message::Ping { epoch: 5 }, Message::Wake] {
            assert_eq!(Message::decode(&meaning.clone().encode(), Route::ToClient), Some(meaning));
        }
    }
}
