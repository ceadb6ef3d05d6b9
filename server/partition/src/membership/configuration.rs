//! The encoding of a Raft configuration in a snapshot: four member sets, each as a count and little-endian node IDs,
//! followed by one byte for `auto_leave`.

use tidemill_core::ids::Index;
use tidemill_raft::{
    Changer, Configuration, ConfigurationChange, Inflights, MemberSet, NodeId, fresh_progress,
};

/// The configuration that results when Raft applies `change`. An invalid change has no effect.
pub(crate) fn changed(configuration: Configuration, change: &ConfigurationChange) -> Configuration {
    let inflights = Inflights::new(1, 1);
    let progress = fresh_progress(&configuration, Index::ZERO, &inflights);
    let changer = Changer { configuration, progress, last_index: Index::ZERO, inflights };
    changer.change(change).map_or(configuration, |changed| changed.configuration)
}

/// Appends the encoded configuration to `out`.
pub fn put_configuration(configuration: &Configuration, out: &mut Vec<u8>) {
    let Configuration { voters, outgoing, learners, learners_next, auto_leave } = configuration;
    for set in [voters, outgoing, learners, learners_next] {
        let members = set.as_slice();
        out.push(u8::try_from(members.len()).expect("groups are small"));
        members.iter().for_each(|member| out.extend_from_slice(&member.get().to_le_bytes()));
    }
    out.push(u8::from(*auto_leave));
}

/// The inverse of [`put_configuration`]. Returns `None` for invalid input.
pub fn take_configuration(bytes: &[u8]) -> Option<Configuration> {
    let mut rest = bytes;
    let mut sets = [MemberSet::default(); 4];
    for set in &mut sets {
        let (count, tail) = rest.split_first()?;
        let (members, tail) = tail.split_at_checked(usize::from(*count) * 8)?;
        for member in members.as_chunks().0 {
            let member = NodeId::new(u64::from_le_bytes(*member));
            if !set.insert(member) {
                return None;
            }
        }
        rest = tail;
    }
    let [voters, outgoing, learners, learners_next] = sets;
    let auto_leave = match rest {
        [0] => false,
        [1] => true,
        _ => return None,
    };
    Some(Configuration { voters, outgoing, learners, learners_next, auto_leave })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configurations_round_trip() {
        let set = |members: &[u64]| {
            let mut set = MemberSet::default();
            members.iter().for_each(|member| assert!(set.insert(NodeId::new(*member))));
            set
        };
        let plain = Configuration::of_voters(set(&[1, 2, 3]));
        let joint = Configuration {
            outgoing: set(&[2, 9]),
            learners: set(&[7]),
            learners_next: set(&[9]),
            auto_leave: true,
            ..plain
        };
        for configuration in [Configuration::default(), plain, joint] {
            let mut bytes = Vec::new();
            put_configuration(&configuration, &mut bytes);
            assert_eq!(take_configuration(&bytes), Some(configuration));
            assert_eq!(take_configuration(&bytes[..bytes.len() - 1]), None);
            bytes.push(0);
            assert_eq!(take_configuration(&bytes), None);
        }
    }
}
