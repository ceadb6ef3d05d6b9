//! A B+tree of keys, for ordered sets and indexes. Its nodes are in pools, so a tree of constant size does not
//! allocate.
//!
//! ```text
//! inner   children c0 c1 c2 ...   keys k0 k1 ...      everything below c(i+1) is >= k(i), below c(i) it is < k(i)
//! leaf    keys in order, links to both neighbours
//! ```
//!
//! All leaves have the same depth. All nodes except the root have at least [`NODE_LENGTH_MIN`] keys or children. This
//! is less than half of the maximum, so that adding and removing the same key does not split and merge a node
//! repeatedly.
//!
//! Most changes are near the one before. A search for such a key begins at the parent of the leaf that was changed last (the
//! finger), so it takes as long among millions of keys as among hundreds.

use super::key::Key;
use super::pool::Pool;

const NODE_LENGTH: usize = 32;
const NODE_LENGTH_MIN: usize = 8;
const NONE: u32 = u32::MAX;
/// Memory is too small for 8^12 keys.
const DEPTH_MAX: usize = 12;

#[derive(Clone, Copy, Debug)]
struct Leaf<K> {
    pub keys: [K; NODE_LENGTH],
    pub length: usize,
    pub next: u32,
    pub previous: u32,
}

#[derive(Clone, Copy, Debug)]
struct Inner<K> {
    /// `keys[i]` separates `children[i]` from `children[i + 1]`. The last element is unused.
    pub keys: [K; NODE_LENGTH],
    pub children: [u32; NODE_LENGTH],
    /// The number of children.
    pub length: usize,
}

/// The path from the root to a leaf: inner nodes and the indexes of the visited children.
#[derive(Clone, Copy)]
struct Path {
    pub steps: [(u32, usize); DEPTH_MAX],
    pub leaf: u32,
}

/// A parent of leaves, and the keys that belong below it.
#[derive(Clone, Copy, Debug)]
struct Finger<K> {
    parent: u32,
    /// The smallest key that belongs there, unless it is the first parent.
    start: Option<K>,
    /// The smallest key that belongs to the next parent, if there is one.
    end: Option<K>,
}

impl<K: Key> Finger<K> {
    #[inline]
    fn covers(&self, key: &K) -> bool {
        self.start.as_ref().is_none_or(|start| start <= key) && self.end.as_ref().is_none_or(|end| key < end)
    }
}

impl<K: Key> Inner<K> {
    /// The index of the child below which `key` belongs.
    #[inline]
    fn child_for(&self, key: &K) -> usize {
        self.keys[..self.length - 1].partition_point(|separator| separator <= key)
    }
}

/// An ordered set of keys.
#[derive(Debug)]
pub struct Tree<K> {
    leaves: Pool<Leaf<K>>,
    inners: Pool<Inner<K>>,
    root: u32,
    /// The number of levels of inner nodes.
    depth: usize,
    length: usize,
    /// Dropped when inner nodes split, merge or exchange children.
    finger: Option<Finger<K>>,
}

impl<K: Key> Default for Tree<K> {
    fn default() -> Self {
        Self { leaves: Pool::new(), inners: Pool::new(), root: NONE, depth: 0, length: 0, finger: None }
    }
}

impl<K: Key> Tree<K> {
    /// The number of keys.
    pub fn len(&self) -> usize {
        self.length
    }

    /// Whether the tree is empty.
    pub fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// The bytes of used nodes and the allocated bytes.
    pub fn bytes(&self) -> (usize, usize) {
        let (leaves, inners) = (self.leaves.bytes(), self.inners.bytes());
        (leaves.0 + inners.0, leaves.1 + inners.1)
    }

    /// Whether the tree contains `key`.
    pub fn contains(&self, key: &K) -> bool {
        self.first_from(key) == Some(*key)
    }

    /// The smallest key.
    pub fn first(&self) -> Option<K> {
        if self.root == NONE {
            return None;
        }
        let mut node = self.root;
        for _ in 0..self.depth {
            node = self.inners.get(node).children[0];
        }
        Some(self.leaves.get(node).keys[0])
    }

    /// The smallest key that is at least `from`.
    #[inline]
    pub fn first_from(&self, from: &K) -> Option<K> {
        let (leaf, index) = self.seek(from)?;
        Some(self.leaves.get(leaf).keys[index])
    }

    /// The largest key below `end`.
    pub fn last_below(&self, end: &K) -> Option<K> {
        if self.root == NONE {
            return None;
        }
        let leaf = self.leaves.get(self.leaf_for(end));
        match leaf.keys[..leaf.length].partition_point(|key| key < end) {
            0 if leaf.previous == NONE => None,
            0 => {
                let previous = self.leaves.get(leaf.previous);
                Some(previous.keys[previous.length - 1])
            }
            after => Some(leaf.keys[after - 1]),
        }
    }

    /// The keys from `from` on, in order.
    pub fn range_from(&self, from: K) -> impl Iterator<Item = K> + '_ {
        let (mut leaf, mut index) = self.seek(&from).unwrap_or((NONE, 0));
        std::iter::from_fn(move || {
            if leaf == NONE {
                return None;
            }
            let node = self.leaves.get(leaf);
            let key = node.keys[index];
            index += 1;
            if index == node.length {
                (leaf, index) = (node.next, 0);
            }
            Some(key)
        })
    }

    /// The same, those of one leaf at a time. Going through many is several times quicker so.
    pub fn runs_from(&self, from: K) -> impl Iterator<Item = &[K]> + '_ {
        let (mut leaf, mut index) = self.seek(&from).unwrap_or((NONE, 0));
        std::iter::from_fn(move || {
            let node = (leaf != NONE).then(|| self.leaves.get(leaf))?;
            leaf = node.next;
            Some(&node.keys[std::mem::take(&mut index)..node.length])
        })
    }

    /// All keys in order.
    pub fn iter(&self) -> impl Iterator<Item = K> + '_ {
        self.first().into_iter().flat_map(|first| self.range_from(first))
    }

    /// Adds `key`. Returns false if the tree already contains it.
    pub fn insert(&mut self, key: K) -> bool {
        if self.root == NONE {
            let leaf = Leaf { keys: [key; NODE_LENGTH], length: 1, next: NONE, previous: NONE };
            self.root = self.leaves.insert(leaf);
            self.length = 1;
            return true;
        }
        let number = self.leaf_to_change(&key);
        let leaf = self.leaves.get_mut(number);
        let index = leaf.keys[..leaf.length].partition_point(|other| *other < key);
        if index < leaf.length && leaf.keys[index] == key {
            return false;
        }
        self.length += 1;
        if leaf.length < NODE_LENGTH {
            insert_at(leaf, index, key);
        } else {
            let path = self.path(&key);
            assert_eq!(path.leaf, number, "the finger leads where the root does");
            let (separator, right) = self.split_leaf(number, index, key);
            self.insert_above(&path, separator, right);
        }
        true
    }

    /// Adds ascending keys to an empty tree. Returns false if they do not ascend.
    ///
    /// Each level is filled from left to right, with nodes of nearly the same length. No node is visited twice.
    pub(super) fn build(&mut self, keys: &[K]) -> bool {
        assert!(self.root == NONE, "only an empty tree is built");
        if !keys.is_sorted_by(|key, next| key < next) {
            return false;
        }
        let Some(first) = keys.first() else { return true };
        self.length = keys.len();
        // The nodes of a level and the smallest key below each of them.
        let mut level: Vec<(K, u32)> = Vec::with_capacity(keys.len().div_ceil(NODE_LENGTH));
        for part in even_parts(keys) {
            let previous = level.last().map_or(NONE, |(_, number)| *number);
            let mut leaf = Leaf { keys: [*first; NODE_LENGTH], length: part.len(), next: NONE, previous };
            leaf.keys[..part.len()].copy_from_slice(part);
            let number = self.leaves.insert(leaf);
            if previous != NONE {
                self.leaves.get_mut(previous).next = number;
            }
            level.push((part[0], number));
        }
        while level.len() > 1 {
            self.depth += 1;
            level = even_parts(&level).map(|part| (part[0].0, self.inners.insert(inner_of(part)))).collect();
        }
        assert!(self.depth < DEPTH_MAX, "the tree is not too deep");
        self.root = level[0].1;
        true
    }

    /// The leaf and index of the first key that is at least `from`.
    #[inline]
    fn seek(&self, from: &K) -> Option<(u32, usize)> {
        if self.root == NONE { None } else { self.seek_from_root(from) }
    }

    fn seek_from_root(&self, from: &K) -> Option<(u32, usize)> {
        let number = self.leaf_for(from);
        let leaf = self.leaves.get(number);
        let index = leaf.keys[..leaf.length].partition_point(|key| key < from);
        match index < leaf.length {
            true => Some((number, index)),
            false => (leaf.next != NONE).then_some((leaf.next, 0)),
        }
    }

    /// The leaf to which `key` belongs.
    #[inline]
    fn leaf_for(&self, key: &K) -> u32 {
        let (node, depth) = match &self.finger {
            Some(finger) if finger.covers(key) => (finger.parent, 1),
            _ => (self.root, self.depth),
        };
        (0..depth).fold(node, |node, _| {
            let inner = self.inners.get(node);
            inner.children[inner.child_for(key)]
        })
    }

    /// The same, and the finger moves there.
    #[inline(always)]
    fn leaf_to_change(&mut self, key: &K) -> u32 {
        if self.depth == 0 {
            return self.root;
        }
        let parent = match &self.finger {
            Some(finger) if finger.covers(key) => finger.parent,
            _ => self.move_finger(key),
        };
        let parent = self.inners.get(parent);
        parent.children[parent.child_for(key)]
    }

    /// Returns the parent of the leaf to which `key` belongs.
    fn move_finger(&mut self, key: &K) -> u32 {
        assert!(self.depth > 0, "leaves have parents");
        let (mut parent, mut start, mut end) = (self.root, None, None);
        for _ in 1..self.depth {
            let inner = self.inners.get(parent);
            let (before, behind) = inner.keys[..inner.length - 1].split_at(inner.child_for(key));
            (parent, start, end) =
                (inner.children[before.len()], before.last().or(start), behind.first().or(end));
        }
        self.finger = Some(Finger { parent, start: start.copied(), end: end.copied() });
        parent
    }

    #[inline(always)]
    fn path(&self, key: &K) -> Path {
        let mut path = Path { steps: [(NONE, 0); DEPTH_MAX], leaf: self.root };
        for step in &mut path.steps[..self.depth] {
            let inner = self.inners.get(path.leaf);
            let child = inner.child_for(key);
            *step = (path.leaf, child);
            path.leaf = inner.children[child];
        }
        path
    }

    /// Splits a full leaf and adds `key`. Returns the separator and the new right leaf.
    fn split_leaf(&mut self, number: u32, index: usize, key: K) -> (K, u32) {
        let left = *self.leaves.get(number);
        assert_eq!(left.length, NODE_LENGTH, "only full leaves are split");
        // Ascending keys are the common case (due dates, new keys, also behind one of many job types). The left leaf then stays
        // nearly full.
        let middle = if index == NODE_LENGTH { NODE_LENGTH - NODE_LENGTH_MIN } else { NODE_LENGTH / 2 };
        let mut right = left;
        right.length = NODE_LENGTH - middle;
        right.keys[..right.length].copy_from_slice(&left.keys[middle..]);
        right.previous = number;
        if index > middle {
            insert_at(&mut right, index - middle, key);
        }
        let separator = right.keys[0];
        let right_number = self.leaves.insert(right);
        if left.next != NONE {
            self.leaves.get_mut(left.next).previous = right_number;
        }
        let left = self.leaves.get_mut(number);
        left.length = middle;
        left.next = right_number;
        if index <= middle {
            insert_at(left, index, key);
        }
        (separator, right_number)
    }

    /// Inserts a new right child into its parent and splits inner nodes up to the root if necessary.
    fn insert_above(&mut self, path: &Path, mut separator: K, mut right: u32) {
        for (number, child) in path.steps[..self.depth].iter().rev().copied() {
            let inner = self.inners.get_mut(number);
            if inner.length < NODE_LENGTH {
                insert_child(inner, child, separator, right);
                return;
            }
            self.finger = None;
            let middle = NODE_LENGTH / 2;
            let mut upper = *inner;
            let promoted = inner.keys[middle - 1];
            upper.length = NODE_LENGTH - middle;
            upper.children[..upper.length].copy_from_slice(&inner.children[middle..]);
            upper.keys[..upper.length - 1].copy_from_slice(&inner.keys[middle..NODE_LENGTH - 1]);
            inner.length = middle;
            if child < middle {
                insert_child(inner, child, separator, right);
            } else {
                insert_child(&mut upper, child - middle, separator, right);
            }
            (separator, right) = (promoted, self.inners.insert(upper));
        }
        let mut root = Inner { keys: [separator; NODE_LENGTH], children: [NONE; NODE_LENGTH], length: 2 };
        root.children[..2].copy_from_slice(&[self.root, right]);
        self.root = self.inners.insert(root);
        self.depth += 1;
        assert!(self.depth < DEPTH_MAX, "the tree is not too deep");
    }

    /// Removes `key`. Returns false if the tree does not contain it. A node that becomes too small gets keys from a
    /// neighbor or is merged with it.
    pub fn remove(&mut self, key: &K) -> bool {
        if self.root == NONE {
            return false;
        }
        let number = self.leaf_to_change(key);
        let leaf = self.leaves.get_mut(number);
        let Ok(index) = leaf.keys[..leaf.length].binary_search(key) else { return false };
        leaf.keys.copy_within(index + 1..leaf.length, index);
        leaf.length -= 1;
        self.length -= 1;
        if leaf.length < if self.depth == 0 { 1 } else { NODE_LENGTH_MIN } {
            let path = self.path(key);
            assert_eq!(path.leaf, number, "the finger leads where the root does");
            self.rebalance(&path);
        }
        true
    }

    /// The leaf at the end of `path` has become too small.
    fn rebalance(&mut self, path: &Path) {
        for level in (0..self.depth).rev() {
            let (parent, child) = path.steps[level];
            // The node is rebalanced with its left neighbor, or with the right one if it is the first child.
            let left = child.saturating_sub(1);
            if level + 1 == self.depth {
                self.rebalance_leaves(parent, left);
            } else {
                self.rebalance_inners(parent, left);
            }
            if self.inners.get(parent).length >= NODE_LENGTH_MIN {
                return;
            }
        }
        self.shrink_root();
    }

    /// Replaces a root that has only one child, and removes an empty leaf.
    fn shrink_root(&mut self) {
        if self.depth == 0 {
            if self.leaves.get(self.root).length == 0 {
                self.leaves.remove(self.root);
                self.root = NONE;
            }
        } else if self.inners.get(self.root).length == 1 {
            let child = self.inners.get(self.root).children[0];
            self.inners.remove(self.root);
            (self.root, self.finger) = (child, None);
            self.depth -= 1;
        }
    }

    fn rebalance_leaves(&mut self, parent: u32, left_child: usize) {
        let siblings = self.inners.get(parent).children;
        let (left_number, right_number) = (siblings[left_child], siblings[left_child + 1]);
        let mut left = *self.leaves.get(left_number);
        let mut right = *self.leaves.get(right_number);
        let total = left.length + right.length;
        if total <= NODE_LENGTH {
            left.keys[left.length..total].copy_from_slice(&right.keys[..right.length]);
            left.length = total;
            left.next = right.next;
            if right.next != NONE {
                self.leaves.get_mut(right.next).previous = left_number;
            }
            *self.leaves.get_mut(left_number) = left;
            self.leaves.remove(right_number);
            remove_child(self.inners.get_mut(parent), left_child);
            return;
        }
        let left_length = total / 2;
        if left.length < left_length {
            let moved = left_length - left.length;
            left.keys[left.length..left_length].copy_from_slice(&right.keys[..moved]);
            right.keys.copy_within(moved..right.length, 0);
        } else {
            let moved = left.length - left_length;
            right.keys.copy_within(0..right.length, moved);
            right.keys[..moved].copy_from_slice(&left.keys[left_length..left.length]);
        }
        (left.length, right.length) = (left_length, total - left_length);
        self.inners.get_mut(parent).keys[left_child] = right.keys[0];
        *self.leaves.get_mut(left_number) = left;
        *self.leaves.get_mut(right_number) = right;
    }

    fn rebalance_inners(&mut self, parent: u32, left_child: usize) {
        self.finger = None;
        let parent_node = *self.inners.get(parent);
        let (left_number, right_number) =
            (parent_node.children[left_child], parent_node.children[left_child + 1]);
        let left = *self.inners.get(left_number);
        let right = *self.inners.get(right_number);
        let total = left.length + right.length;
        // The children of both nodes, and their keys with the separator of the parent in between.
        let mut children = [NONE; 2 * NODE_LENGTH];
        let mut keys = [parent_node.keys[left_child]; 2 * NODE_LENGTH];
        children[..left.length].copy_from_slice(&left.children[..left.length]);
        children[left.length..total].copy_from_slice(&right.children[..right.length]);
        keys[..left.length - 1].copy_from_slice(&left.keys[..left.length - 1]);
        keys[left.length..total - 1].copy_from_slice(&right.keys[..right.length - 1]);
        if total <= NODE_LENGTH {
            set_children(self.inners.get_mut(left_number), &children[..total], &keys[..total - 1]);
            self.inners.remove(right_number);
            remove_child(self.inners.get_mut(parent), left_child);
            return;
        }
        let middle = total / 2;
        set_children(self.inners.get_mut(left_number), &children[..middle], &keys[..middle - 1]);
        set_children(self.inners.get_mut(right_number), &children[middle..total], &keys[middle..total - 1]);
        self.inners.get_mut(parent).keys[left_child] = keys[middle - 1];
    }
}

/// Divides the items into the fewest parts that fit into a node. Their lengths differ by one at most, so that no part is
/// smaller than half a node unless there is only one.
fn even_parts<T>(items: &[T]) -> impl Iterator<Item = &[T]> {
    let count = items.len().div_ceil(NODE_LENGTH);
    (0..count).map(move |part| &items[items.len() * part / count..items.len() * (part + 1) / count])
}

/// An inner node with these children, each with the smallest key below it.
fn inner_of<K: Copy>(children: &[(K, u32)]) -> Inner<K> {
    let mut inner =
        Inner { keys: [children[0].0; NODE_LENGTH], children: [NONE; NODE_LENGTH], length: children.len() };
    for (index, (key, number)) in children.iter().enumerate() {
        inner.children[index] = *number;
        if index > 0 {
            inner.keys[index - 1] = *key;
        }
    }
    inner
}

fn insert_at<K: Copy>(leaf: &mut Leaf<K>, index: usize, key: K) {
    leaf.keys.copy_within(index..leaf.length, index + 1);
    leaf.keys[index] = key;
    leaf.length += 1;
}

/// Adds `right` after the child at `child`.
fn insert_child<K: Copy>(inner: &mut Inner<K>, child: usize, separator: K, right: u32) {
    inner.keys.copy_within(child..inner.length - 1, child + 1);
    inner.children.copy_within(child + 1..inner.length, child + 2);
    inner.keys[child] = separator;
    inner.children[child + 1] = right;
    inner.length += 1;
}

fn set_children<K: Copy>(inner: &mut Inner<K>, children: &[u32], keys: &[K]) {
    assert_eq!(children.len(), keys.len() + 1, "a key between any two children");
    inner.children[..children.len()].copy_from_slice(children);
    inner.keys[..keys.len()].copy_from_slice(keys);
    inner.length = children.len();
}

/// Removes the child after `left_child`, which was merged into it.
fn remove_child<K: Copy>(inner: &mut Inner<K>, left_child: usize) {
    inner.keys.copy_within(left_child + 1..inner.length - 1, left_child);
    inner.children.copy_within(left_child + 2..inner.length, left_child + 1);
    inner.length -= 1;
}
