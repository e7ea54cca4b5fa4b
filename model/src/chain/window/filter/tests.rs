use super::*;
use crate::kv::{Effects, Op, OpId};

#[test]
fn written_keys_pass_and_few_others_do() {
    let shapes: [fn(usize) -> String; 3] =
        [|it| it.to_string(), |it| format!("key:{it:012}"), |it| format!("{it:06}:session:id")];
    for (shape, count) in shapes.into_iter().flat_map(|it| [(it, 1), (it, 7), (it, 300)]) {
        let key = |number| Key::from(&shape(number)[..]);
        let writes = (0..count).map(|number| (key(number), None)).collect();
        let id = OpId { gateway: 7.into(), incarnation: 1, lane: 0, seq: 1 };
        let op = Op::of_effects(Effects::new(writes, 0, Vec::new()));
        let filter = Filter::of(&Entry { id, key: "".into(), op });
        let passes = |number: &usize| filter.may_have(KeyHash::of(&key(*number)));
        assert_eq!((0..count).filter(passes).count(), count);
        let others = (count..count + 4_000).filter(passes).count();
        assert!(others < 320, "{others} of 4,000 pass beside {count} like {}", shape(0));
    }
}
