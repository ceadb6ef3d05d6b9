//! Limits the rate of requests to each address, with a burst of one second.
//!
//! Addresses that are not known to have a webhook share one limit, so requests to random addresses neither fill the table
//! nor affect the webhooks that are in use.

use std::collections::HashMap;

use super::address::Address;
use crate::limits::WEBHOOK_RATE_ADDRESS_COUNT_MAX;

const SECOND_NS: u64 = 1_000_000_000;

/// The limits of all addresses. Each is the time at which its requests so far would have ended at the allowed rate (GCRA).
pub struct RateLimits {
    interval_ns: u64,
    known: HashMap<Address, u64>,
    unknown_ns: u64,
}

impl RateLimits {
    pub fn new(per_second: usize) -> Self {
        Self { interval_ns: SECOND_NS / per_second as u64, known: HashMap::new(), unknown_ns: 0 }
    }

    /// Counts a request, unless it exceeds the limit.
    pub fn admit(&mut self, address: &Address, now_ns: u64) -> bool {
        let until_ns = self.known.get_mut(address).unwrap_or(&mut self.unknown_ns);
        let next_ns = (*until_ns).max(now_ns) + self.interval_ns;
        let is_admitted = next_ns <= now_ns + SECOND_NS;
        if is_admitted {
            *until_ns = next_ns;
        }
        is_admitted
    }

    /// Records whether the address of an admitted request has a webhook.
    pub fn record(&mut self, address: &Address, exists: bool, now_ns: u64) {
        if !exists {
            self.known.remove(address);
        } else if !self.known.contains_key(address) {
            if self.known.len() >= WEBHOOK_RATE_ADDRESS_COUNT_MAX {
                self.known.retain(|_, until_ns| *until_ns > now_ns);
            }
            if self.known.len() < WEBHOOK_RATE_ADDRESS_COUNT_MAX {
                // The request counts for its own address instead.
                self.known.insert(address.clone(), now_ns + self.interval_ns);
                self.unknown_ns = self.unknown_ns.saturating_sub(self.interval_ns);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_webhook_has_its_own_limit() {
        let mut limits = RateLimits::new(10);
        let mut admitted = |context: &str, now_ms: u64| {
            let (address, now_ns) =
                (Address { topic: String::new(), context: context.to_owned() }, now_ms * 1_000_000);
            let send = |_: &u32| {
                let is_admitted = limits.admit(&address, now_ns);
                if is_admitted {
                    limits.record(&address, context != "missing", now_ns);
                }
                is_admitted
            };
            (0..100).filter(send).count()
        };
        assert_eq!([admitted("a", 0), admitted("b", 0), admitted("missing", 0)], [10, 10, 10]);
        assert_eq!([admitted("missing", 300), admitted("a", 300), admitted("a", 60_000)], [3, 3, 10]);
    }
}
