//! Tests of the B+tree against `BTreeSet`.

use super::random::Random;
use crate::table::Tree;
use std::collections::BTreeSet;

fn assert_same(tree: &Tree<(i64, u64)>, model: &BTreeSet<(i64, u64)>, random: &mut Random, span: u64) {
    assert_eq!(tree.len(), model.len());
    assert_eq!(tree.first(), model.first().copied());
    assert!(tree.iter().eq(model.iter().copied()));
    for _ in 0..20 {
        let key = (random.below(span) as i64 - 5, random.below(3));
        assert_eq!(tree.contains(&key), model.contains(&key));
        assert_eq!(tree.first_from(&key), model.range(key..).next().copied());
        assert_eq!(tree.last_below(&key), model.range(..key).next_back().copied());
        assert!(tree.range_from(key).take(50).eq(model.range(key..).take(50).copied()));
    }
}

/// Grows and shrinks a tree with keys up to `span`.
fn check(seed: u64, span: u64, op_count: u64) {
    let mut random = Random::new(seed);
    let (mut tree, mut model) = (Tree::default(), BTreeSet::new());
    for op in 0..op_count {
        // The number of keys rises and falls several times, so that the tree becomes deep and almost empty.
        let growing = (op * 6 / op_count).is_multiple_of(2);
        let key = (random.below(span) as i64, random.below(3));
        if random.below(10) < if growing { 8 } else { 1 } {
            assert_eq!(tree.insert(key), model.insert(key), "seed {seed} op {op}");
        } else {
            let key = tree.first_from(&key).or(tree.first()).unwrap_or(key);
            assert_eq!(tree.remove(&key), model.remove(&key), "seed {seed} op {op}");
        }
        if op % (op_count / 40) == 0 {
            assert_same(&tree, &model, &mut random, span);
        }
    }
    assert_same(&tree, &model, &mut random, span);
    for key in model {
        assert!(tree.remove(&key), "seed {seed}");
    }
    assert!(tree.is_empty() && tree.first().is_none());
    assert_eq!(tree.bytes().0, 0, "every node was freed");
}

/// A tree that is built at once is as good as one that has grown.
#[test]
fn a_built_tree_goes_on_as_a_set() {
    for length in [0, 1, 2, 31, 32, 33, 100, 1_023, 1_024, 1_025, 40_000] {
        let keys: Vec<(i64, u64)> = (0..length).map(|at| (at * 2, 0)).collect();
        let (mut tree, mut model) = (Tree::default(), BTreeSet::from_iter(keys.iter().copied()));
        assert!(tree.build(&keys));
        let mut random = Random::new(length as u64 + 1);
        assert_same(&tree, &model, &mut random, 2 * length as u64 + 5);
        for _ in 0..2 * length {
            let key = (random.below(2 * length as u64 + 5) as i64, 0);
            match random.below(3) {
                0 => assert_eq!(tree.insert(key), model.insert(key)),
                _ => assert_eq!(tree.remove(&key), model.remove(&key)),
            }
        }
        assert_same(&tree, &model, &mut random, 2 * length as u64 + 5);
        model.iter().for_each(|key| assert!(tree.remove(key)));
        assert_eq!(tree.bytes().0, 0, "every node was freed");
    }
    for keys in [[3, 3], [3, 2]] {
        assert!(!Tree::default().build(&keys), "{keys:?} do not ascend");
    }
}

#[test]
fn a_tree_is_an_ordered_set() {
    for seed in 1..12 {
        check(seed, 40, 2_000);
        check(seed, 100_000, 12_000);
    }
}

/// Changes stay at one place for a while, as nodes split and merge around it.
#[test]
fn changes_near_each_other_are_like_any_others() {
    const SPAN: u64 = 60_000;
    let mut random = Random::new(5);
    let (mut tree, mut model) = (Tree::default(), BTreeSet::new());
    for burst in 0..400 {
        let (first, is_growing) = (random.below(SPAN) as i64, random.below(4) < [3, 1][burst / 200]);
        let step = [-1, 1][random.below(2) as usize];
        for at in 0..random.below(3_000) as i64 {
            let key = (first + at * step, 0);
            match is_growing {
                true => assert_eq!(tree.insert(key), model.insert(key), "{key:?}"),
                false => assert_eq!(tree.remove(&key), model.remove(&key), "{key:?}"),
            }
            let near = (key.0 + random.below(80) as i64 - 40, 0);
            assert_eq!(tree.first_from(&near), model.range(near..).next().copied());
        }
        if burst % 20 == 19 {
            assert_same(&tree, &model, &mut random, SPAN);
        }
    }
}

#[test]
fn ascending_keys_fill_their_leaves() {
    let mut tree = Tree::default();
    (0..100_000i64).for_each(|key| assert!(tree.insert(key)));
    let per_key = tree.bytes().0 as f64 / 100_000.0;
    assert!(per_key < 16.0, "{per_key} bytes for a key of eight");
    // Like due dates: keys are removed at the front and added at the end.
    for key in 0..100_000i64 {
        assert_eq!(tree.first(), Some(key));
        assert!(tree.remove(&key) && tree.insert(key + 100_000));
    }
    assert!(tree.iter().eq(100_000..200_000i64));
}
