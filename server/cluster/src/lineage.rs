//! The identity of a cluster and of its ancestors. Data directories, the metadata store, backups and document stores record
//! it.

use serde::{Deserialize, Serialize};

/// The metadata entry with the lineage of a cluster that was restored, promoted or upgraded.
pub const LINEAGE_ENTRY: &str = "lineage";
/// The status message of a restored cluster that has not replaced its original.
pub const COPY_NOTICE: &str = "this cluster was restored from a backup, so its connectors and sinks are paused; if the original \
                               has stopped for good, run `tidemill cluster replace-original`";
/// A cluster forgets older ancestors.
const ANCESTOR_COUNT_MAX: usize = 64;

/// A cluster and its ancestors.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Lineage {
    /// The ID that operators see.
    pub id: u64,
    /// The ID in logs and connections. It differs only in a cluster of release 0.3 or earlier, where it follows from the name.
    pub log_id: u64,
    /// The IDs and log IDs of the clusters from which it descends, starting with its parent.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ancestors: Vec<u64>,
    /// Whether it may have further ancestors. Releases up to 0.3 recorded none.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_unknown_ancestors: bool,
    /// The parent's backup from which it was restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<u64>,
    /// The backup store that it followed until its promotion.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub standby_of: Option<String>,
    /// Whether an operator has said that it replaces its parent. Releases up to 0.5 did not ask.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaces_parent: Option<bool>,
}

impl Lineage {
    /// A cluster that has recorded nothing but the ID in its log.
    pub fn of_log(log_id: u64, has_unknown_ancestors: bool) -> Self {
        Self { id: log_id, log_id, has_unknown_ancestors, ..Self::default() }
    }

    /// The lineage of a cluster that is restored from a backup of this one.
    pub fn child(&self, id: u64, backup: u64, standby_of: Option<String>) -> Self {
        let mut ancestors = Vec::from_iter(self.family());
        ancestors.dedup();
        let has_unknown_ancestors = self.has_unknown_ancestors || ancestors.len() > ANCESTOR_COUNT_MAX;
        ancestors.truncate(ANCESTOR_COUNT_MAX);
        Self {
            id,
            log_id: id,
            ancestors,
            has_unknown_ancestors,
            backup: Some(backup),
            standby_of,
            replaces_parent: None,
        }
    }

    /// Whether its parent may still be in use, so that it must not act on other systems.
    pub fn is_copy(&self) -> bool {
        self.replaces_parent == Some(false)
    }

    /// Whether it takes over the sinks of its parent.
    pub fn is_successor(&self) -> bool {
        self.replaces_parent.unwrap_or(self.standby_of.is_some())
    }

    /// Returns an error message if a target belongs to an unrelated cluster. `owner` is the JSON of the claiming lineage.
    pub fn refusal_by(&self, owner: &str) -> Option<String> {
        match serde_json::from_str(owner).map(|owner| self.foreign_owner(&[owner])) {
            Ok(other) => other.map(|owner| {
                format!("belongs to cluster {owner:016x}, but this is cluster {:016x}", self.id)
            }),
            Err(_) => Some("has an unreadable record of its owner".to_owned()),
        }
    }

    /// Serializes the lineage as JSON.
    pub fn json(&self) -> String {
        serde_json::to_string(self).expect("plain data")
    }

    fn family(&self) -> impl Iterator<Item = u64> {
        [self.id, self.log_id].into_iter().chain(self.ancestors.iter().copied())
    }

    fn is_upgraded(&self) -> bool {
        self.id != self.log_id
    }

    /// The ID of a cluster for which a store is reserved, unless this cluster may use it. `users` have written to it. A
    /// cluster shares a store only with its relatives, and never with another one that has the same log ID.
    pub fn foreign_owner(&self, users: &[Self]) -> Option<u64> {
        if users.iter().any(|user| user.id == self.id) {
            return None;
        }
        let is_twin = |user: &&Self| self.is_upgraded() && user.is_upgraded() && user.log_id == self.log_id;
        let is_related = |user: &Self| user.family().any(|id| self.family().any(|own| own == id));
        let may_share = self.has_unknown_ancestors || users.iter().any(is_related);
        users.iter().find(is_twin).or(users.first().filter(|_| !may_share)).map(|user| user.id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_relatives_share_a_store() {
        let (root, other) = (Lineage::of_log(1, false), Lineage::of_log(9, false));
        let (child, sibling) = (root.child(2, 100, None), root.child(3, 100, None));
        let grandchild = child.child(4, 101, None);
        assert_eq!(grandchild.ancestors, [2, 1]);
        let family = [root, child, sibling, grandchild];
        for member in &family {
            assert_eq!(member.foreign_owner(&[]), None);
            assert_eq!(member.foreign_owner(std::slice::from_ref(&other)), Some(9));
            assert_eq!(other.foreign_owner(std::slice::from_ref(member)), Some(member.id));
            assert!(family.iter().all(|user| member.foreign_owner(&[other.clone(), user.clone()]).is_none()));
        }
        assert_eq!(Lineage::of_log(5, true).child(6, 100, None).foreign_owner(&[other]), None);
    }

    #[test]
    fn an_upgraded_cluster_keeps_its_store_unless_another_one_with_its_name_has_taken_it() {
        let before = Lineage::of_log(7, false);
        let [first, second] = [10, 11].map(|id| Lineage { id, ..before.clone() });
        assert_eq!(first.foreign_owner(std::slice::from_ref(&before)), None);
        let users = [before, first.clone()];
        assert_eq!((first.foreign_owner(&users), second.foreign_owner(&users)), (None, Some(10)));
    }

    #[test]
    fn forgotten_ancestors_count_as_unknown() {
        let last = (2..200).fold(Lineage::of_log(1, false), |parent, id| parent.child(id, 1, None));
        assert!(last.ancestors.len() == ANCESTOR_COUNT_MAX && last.has_unknown_ancestors);
    }
}
