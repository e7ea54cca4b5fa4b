use super::*;
use crate::extension::{Extension, Packet};
use crate::ring::Msg;
use crate::ring::gateway::groups::tests::{id, invokes, prepare};
use crate::ring::group::Votes;
use serde::Deserialize;
use serde::de::value::{Error, MapAccessDeserializer, MapDeserializer};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

#[test]
fn a_message_has_the_hash_and_the_level_of_its_released_form() {
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    for msg in [Message::Prepare(prepare(0, 1)), invokes(), Message::Synced] {
        let released = Packet::<Msg>::try_from(msg.clone()).unwrap();
        assert_eq!(hasher.hash_one(&msg), hasher.hash_one(&released), "{msg:?}");
        assert_eq!(format!("{msg:?}"), format!("{released:?}"));
    }
    let hashes = [Message::Synced, Message::Wake].map(|msg| hasher.hash_one(msg));
    assert_ne!(hashes[0], hashes[1]);
    assert_eq!(Message::Prepare(prepare(0, 1)).level(), 1);
    assert_eq!(invokes().level(), Extension::InvokeKeys(Vec::new()).listed().level);
}

#[test]
fn a_message_is_decoded_by_its_number_of_one_byte_or_two() {
    // Each entry of a map stands for a variant: its number, and its fields.
    let last =
        |byte: u8| MapAccessDeserializer::new(MapDeserializer::new([(byte, ())].into_iter()));
    let one = |byte| Message::deserialize(last(byte)).map_err(|_: Error| ());
    let two = |first: u8, second| {
        let prefixed = MapDeserializer::new([(first, last(second))].into_iter());
        Message::deserialize(MapAccessDeserializer::new(prefixed)).map_err(|_: Error| ())
    };
    assert_eq!(two(200, 12), Ok(Message::Synced));
    assert!([one(12), one(25), two(200, 2), two(199, 12)].iter().all(Result::is_err));
}

#[test]
fn a_group_has_a_bounded_number_of_keys() {
    let votes = |keys| Message::Votes(Votes { id: id(0), votes: vec![None; keys] });
    assert!(votes(MAX_KEYS).is_within_bound() && !votes(MAX_KEYS + 1).is_within_bound());
}
