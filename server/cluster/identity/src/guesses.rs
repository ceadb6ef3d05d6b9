//! Wrong logins, and how long those who make them have to wait. A name is slowed down for the address that guesses, not
//! for everybody: nobody can lock others out. What was verified already is not asked here.

use std::net::{IpAddr, Ipv6Addr};

use super::recent::{Mark, Marker, Recent};
use crate::limits::{
    FREE_GUESS_COUNT_OF_ADDRESS, FREE_GUESS_COUNT_OF_NAME, GUESS_MEMORY_NS, GUESS_WAIT_NS_MAX,
    GUESS_WAIT_NS_MIN, GUESSER_COUNT_MAX,
};

/// Wrong logins of one guesser.
#[derive(Clone, Copy, Default)]
struct Wrong {
    count: u32,
    not_before_ns: u64,
}

/// Who guesses: an address for a name, and an address for all names.
#[derive(Clone, Copy)]
pub(crate) struct Guesser {
    of_name: Mark,
    of_address: Mark,
}

impl Guesser {
    pub(crate) fn new(marker: &Marker, address: IpAddr, name: &str) -> Self {
        let network = network(address);
        let bytes = network.octets();
        Self {
            of_name: marker.mark(&[b"name", &bytes, name.as_bytes()]),
            of_address: marker.mark(&[b"address", &bytes]),
        }
    }
}

/// A client with one IPv6 address usually has 2^64 of them.
fn network(address: IpAddr) -> Ipv6Addr {
    match address.to_canonical() {
        IpAddr::V4(address) => address.to_ipv6_mapped(),
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64),
    }
}

pub(crate) struct Guesses(Recent<Wrong>);

impl Guesses {
    pub(crate) fn new() -> Self {
        Self(Recent::new(GUESSER_COUNT_MAX))
    }

    /// How long this one still has to wait, ns; 0: not at all.
    pub(crate) fn wait_ns(&self, guesser: Guesser, now_ns: u64) -> u64 {
        let waits = [guesser.of_name, guesser.of_address].map(|mark| {
            self.0.get(&mark, now_ns).map_or(0, |wrong| wrong.not_before_ns.saturating_sub(now_ns))
        });
        waits[0].max(waits[1])
    }

    /// Notes a wrong login; gives how many there were for this name from there.
    pub(crate) fn wrong(&mut self, guesser: Guesser, now_ns: u64) -> u32 {
        self.note(guesser.of_address, FREE_GUESS_COUNT_OF_ADDRESS, now_ns);
        self.note(guesser.of_name, FREE_GUESS_COUNT_OF_NAME, now_ns)
    }

    fn note(&mut self, mark: Mark, free_count: u32, now_ns: u64) -> u32 {
        let before = self.0.get(&mark, now_ns).copied().unwrap_or_default();
        let count = before.count.saturating_add(1);
        let wait_ns = match count.checked_sub(free_count) {
            None => 0,
            Some(beyond) => (GUESS_WAIT_NS_MIN << beyond.min(32)).min(GUESS_WAIT_NS_MAX),
        };
        let wrong = Wrong { count, not_before_ns: now_ns + wait_ns };
        self.0.insert(mark, wrong, now_ns + GUESS_MEMORY_NS, now_ns);
        count
    }

    /// A user who knows the password may mistype it again.
    pub(crate) fn right(&mut self, guesser: Guesser) {
        self.0.remove(&guesser.of_name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND_NS: u64 = 1_000_000_000;

    #[test]
    fn guesses_wait_longer_and_longer() {
        let (marker, mut guesses) = (Marker::new(), Guesses::new());
        let guesser = Guesser::new(&marker, "10.0.0.1".parse().unwrap(), "ann");
        let elsewhere = Guesser::new(&marker, "10.0.0.2".parse().unwrap(), "ann");
        for _ in 1..FREE_GUESS_COUNT_OF_NAME {
            guesses.wrong(guesser, 0);
            assert_eq!(guesses.wait_ns(guesser, 0), 0, "anybody mistypes");
        }
        let waits = [1, 2, 4, 8, 16, 32, 60, 60];
        for wait in waits {
            guesses.wrong(guesser, 0);
            assert_eq!(guesses.wait_ns(guesser, 0), wait * SECOND_NS);
        }
        assert_eq!(guesses.wait_ns(guesser, 59 * SECOND_NS), SECOND_NS);
        assert_eq!(guesses.wait_ns(elsewhere, 0), 0, "nobody locks others out");
        guesses.right(guesser);
        assert_eq!(guesses.wait_ns(guesser, 0), 0);
    }

    #[test]
    fn many_names_from_one_address_wait_too() {
        let (marker, mut guesses) = (Marker::new(), Guesses::new());
        let guesser = |name: u32| {
            let address = format!("2001:db8::{name:x}").parse().unwrap();
            Guesser::new(&marker, address, &name.to_string())
        };
        for name in 0..FREE_GUESS_COUNT_OF_ADDRESS {
            guesses.wrong(guesser(name), 0);
        }
        assert_eq!(guesses.wait_ns(guesser(1_000), 0), SECOND_NS, "of the same network");
        assert_eq!(guesses.wait_ns(guesser(1_000), GUESS_MEMORY_NS), 0);
    }
}
