//! Limits the memory for request bodies, and keeps uploads to one webhook from using all of it.
//!
//! A webhook never takes more than it leaves free. One webhook can therefore fill half of the memory, a second one half
//! of the rest, and so on.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard};

use tidemill_core::background::locked;

use super::address::Address;

pub struct BodyMemory(Mutex<Usage>);

struct Usage {
    free_bytes: usize,
    /// The webhooks that use any memory.
    used_bytes: HashMap<Address, usize>,
}

/// The memory of one body. Dropping it frees the memory.
pub struct Reservation<'a> {
    memory: &'a BodyMemory,
    address: Address,
    bytes: usize,
}

impl BodyMemory {
    pub fn new(bytes: usize) -> Self {
        Self(Mutex::new(Usage { free_bytes: bytes, used_bytes: HashMap::new() }))
    }

    /// Starts an empty reservation.
    pub fn reserve(&self, address: &Address) -> Reservation<'_> {
        Reservation { memory: self, address: address.clone(), bytes: 0 }
    }

    fn lock(&self) -> MutexGuard<'_, Usage> {
        locked(&self.0)
    }
}

impl Reservation<'_> {
    /// Returns `false` if the webhook would exceed its share.
    pub fn try_grow(&mut self, bytes: usize) -> bool {
        let mut usage = self.memory.lock();
        let used = usage.used_bytes.get(&self.address).unwrap_or(&0) + bytes;
        let fits = used + bytes <= usage.free_bytes;
        if fits {
            usage.used_bytes.insert(self.address.clone(), used);
            usage.free_bytes -= bytes;
            self.bytes += bytes;
        }
        fits
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        let mut usage = self.memory.lock();
        usage.free_bytes += self.bytes;
        if let Some((address, used)) = usage.used_bytes.remove_entry(&self.address)
            && used > self.bytes
        {
            usage.used_bytes.insert(address, used - self.bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_webhook_leaves_as_much_as_it_takes() {
        let memory = BodyMemory::new(64);
        let fill = |context: &str| {
            let address = Address { topic: String::new(), context: context.to_owned() };
            let bodies = (0..100).map(|_| memory.reserve(&address));
            bodies.filter_map(|mut body| body.try_grow(1).then_some(body)).collect::<Vec<_>>()
        };
        assert_eq!(["a", "b", "c", "a"].map(fill).each_ref().map(Vec::len), [32, 16, 8, 0]);
        let usage = memory.lock();
        assert_eq!((usage.free_bytes, usage.used_bytes.len()), (64, 0));
    }
}
