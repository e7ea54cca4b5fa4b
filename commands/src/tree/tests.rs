//! Compares a tree with a vector, and checks its nodes.

use super::node::LEAF_BYTES;
use super::*;
use crate::testing::Store;

const SHAPE: Shape = Shape { width: 32, has_cell: false };

/// Checks the sizes below a node, lists its keys and separators, and returns the number of chunks.
fn check<'a>(
    tree: &Tree,
    context: &mut Context,
    node: &'a Node,
    keys: &mut Vec<&'a [u8]>,
) -> usize {
    assert!(node.fill() <= 2 * LEAF_BYTES);
    let mut chunks = node.children.len();
    for at in 0..node.len() {
        keys.extend((at > 0 || node.height == 0).then(|| node.key(at, SHAPE.width)));
        if node.height > 0 {
            let below = tree.nodes.child(context, node, at).unwrap();
            chunks += check(tree, context, below, keys);
        }
    }
    chunks
}

fn change(context: &mut Context, tree: &mut Tree, model: &mut Vec<Vec<u8>>, grows: bool) {
    let mut record = format!("{:016}----------------", context.random_below(3000)).into_bytes();
    let ranks = tree.below(context, &record).unwrap()..tree.up_to(context, &record).unwrap();
    let at = model.partition_point(|it| it[..32] < *record);
    assert_eq!(ranks, at as u64..model.partition_point(|it| it[..32] <= *record) as u64);
    let first = model.get(at).filter(|_| !ranks.is_empty()).map(Vec::as_slice);
    assert_eq!(tree.find(context, &record), Ok((ranks.start, first)));
    // Short records at one end fill the small leaves of single changes.
    let longest = if at < model.len() / 4 { 40 } else { 1400 };
    record.resize(32 + context.random_below(longest) as usize, context.random() as u8);
    if !ranks.is_empty() && context.random_below(8) == 0 {
        tree.replace(context, ranks.start, &record).unwrap();
        model[at] = record;
    } else if grows {
        tree.insert(context, ranks.start, &record).unwrap();
        model.insert(at, record);
    } else {
        let most = if context.random_below(100) == 0 { 2500 } else { 4 };
        let end = model.len().min(at + context.random_below(most) as usize);
        tree.remove(context, ranks.start..end as u64).unwrap();
        model.drain(at..end);
    }
}

#[test]
fn a_tree_grows_and_shrinks_as_a_vector_does_and_leaves_no_chunk_behind() {
    let (mut store, mut model, mut roots) = (Store::newest(), Vec::new(), Vec::new());
    let (mut chunks, mut heights) = (Chunks { object: [7; 12], last: 0 }, Vec::new());
    for round in 0..32 {
        let mut context = Context::new(&store.rows, Some(round), &store.header, &[]);
        context.buffer.start_item();
        let mut tree = Tree::read(&mut Reader(&roots), chunks.object, SHAPE).unwrap();
        for _ in 0..if round % 16 < 4 { 1200 } else { 200 } {
            change(&mut context, &mut tree, &mut model, round % 16 < 4);
            tree.puts %= 32;
            tree.split_scattered(&mut context).unwrap();
        }
        if round % 16 == 15 {
            tree.remove(&mut context, 1..u64::MAX).unwrap();
            model.truncate(1);
        }
        roots.clear();
        tree.save(&mut context, &mut chunks, &mut roots).unwrap();
        let mut expected = model.iter().rev();
        let same = &mut |_: &mut Context, it: &[u8]| Ok(expected.next().unwrap() == it);
        assert_eq!(tree.visit(&mut context, 0..u64::MAX, Order::Descending, same), Ok(true));
        assert_eq!((expected.len(), tree.len()), (0, model.len() as u64));
        let mut keys = Vec::new();
        let used = check(&tree, &mut context, &tree.root, &mut keys);
        assert!(keys.is_sorted());
        heights.push(tree.root.height);
        let writes = crate::entry::owned(context.buffer.into_writes(), &[]);
        store.rows.apply(round, &writes);
        assert_eq!(store.parts(), used, "round {round}");
    }
    assert!(heights.contains(&3) && heights.contains(&0), "{heights:?}");
}

#[test]
fn a_node_that_is_cut_short_or_too_long_is_refused() {
    for whole in [&b"\x00\x02\x00\x01\x00\x03abc"[..], b"\x01\x02\x01\x05\x01a\x81\x01\x07\x02bc"] {
        assert_eq!(*Node::decode(whole, 2).unwrap().encode(joined), *whole);
        assert!((0..whole.len()).all(|len| Node::decode(&whole[..len], 2).is_none()));
        assert!(Node::decode(&[whole, b"x"].concat(), 2).is_none());
    }
}
