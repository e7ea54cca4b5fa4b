use super::*;

fn prefix(text: &str) -> Selection {
    Selection { prefix: text.into(), ..Selection::ALL }
}

fn slots(first: u16, last: u16) -> Selection {
    Selection { slots: (first, last), ..Selection::ALL }
}

#[test]
fn a_move_back_leaves_no_rule() {
    let first = ShardMap::new(Base::ONE);
    let there = first.after_move(1, &prefix("bull:"), 0, 1).unwrap();
    assert_eq!([there.place(3, b"bull:a"), there.place(3, b"bul")], [1, 0]);
    assert_eq!((there.active(), there.sole_owner(0)), (&[0, 1][..], None));
    assert!(first.gives_more_than(&there, 0) && !there.gives_more_than(&first, 0));
    for keys in [prefix("bull:"), Selection::ALL] {
        assert_eq!(there.after_move(0, &keys, 1, 0).unwrap(), first);
    }
}

#[test]
fn slots_have_one_owner_only_where_nothing_else_decides() {
    let by_slot = ShardMap::new(Base { chains: 3, hashing: Hashing::Slot });
    let thirds = [(0, 5461, 0), (5462, 10922, 1), (10923, 16383, 2)];
    assert_eq!(by_slot.slot_ranges().unwrap(), thirds);
    assert_eq!(by_slot.after_move(1, &prefix("a"), 0, 1).unwrap().slot_ranges(), None);
    let mut map = ShardMap::new(Base { chains: 2, hashing: Hashing::Tag });
    for (keys, from, to) in [(slots(0, 99), 1, 0), (slots(100, 16383), 0, 1)] {
        assert_eq!(map.slot_ranges(), None);
        map = map.after_move(1, &keys, from, to).unwrap();
    }
    assert_eq!(map.slot_ranges().unwrap(), [(0, 99, 0), (100, 16383, 1)]);
}

#[test]
fn a_map_refuses_more_rules_than_its_limit() {
    let mut maps = (0..).scan(ShardMap::new(Base::ONE), |map, number| {
        *map = map.after_move(number, &prefix(&format!("{number}:")), 0, 1)?;
        Some(ShardMap::decode(&map.encode()).unwrap())
    });
    assert_eq!(maps.by_ref().take(MAX_RULES).last().unwrap().rules().len(), MAX_RULES);
    assert!(maps.next().is_none());
}

/// Follows each key through random moves, without any rule.
#[test]
fn a_map_agrees_with_the_history_of_each_key() {
    let random = &mut fastrand::Rng::with_seed(61);
    for hashing in [Hashing::Key, Hashing::Tag, Hashing::Slot].repeat(8) {
        let mut map = ShardMap::new(Base { chains: random.u32(1..4), hashing });
        let name = |random: &mut fastrand::Rng, len| {
            Vec::from_iter((0..random.usize(len)).map(|_| b"ab{}"[random.usize(..4)]))
        };
        let keys = Vec::from_iter((0..200).map(|_| (random.u8(..3), name(random, 0..7))));
        let mut chains = Vec::from_iter(keys.iter().map(|(db, key)| map.place(*db, key)));
        for number in 1..20 {
            let first = random.u16(..4) * 4096;
            let moved = Selection {
                db: random.bool().then(|| random.u8(..3)),
                prefix: name(random, 0..3),
                slots: if random.bool() { (first, first + 4095) } else { Selection::ALL.slots },
            };
            let (from, to, owners) = (random.u32(..4), random.u32(..4), map.owners(&moved));
            map = map.after_move(number, &moved, from, to).unwrap();
            for ((db, key), chain) in keys.iter().zip(&mut chains) {
                assert!(!moved.has(*db, key) || owners.contains(chain));
                *chain = if moved.has(*db, key) && *chain == from { to } else { *chain };
                assert_eq!([map.place(*db, key), map.place_by_rules(*db, key)], [*chain; 2]);
                assert!(map.chains_of(Some(*db)).contains(chain));
            }
        }
    }
}
