//! The submission queue entries (SQEs) of an operation.
#![allow(unsafe_code)]

use io_uring::types::{Fd, FsyncFlags};
use io_uring::{opcode, squeue};

use super::{SYNC_PART, UringIo, network};
use crate::io::blocking::zeros;
use crate::io::operation::{Durability, DurableMethod, Operation};

impl UringIo {
    /// Queues the SQEs of a slot's operation, from byte `done` on.
    pub(super) fn push_sqes(&mut self, slot: u32) {
        let running = self.table[slot as usize].as_mut().expect("the slot is in use");
        let done = running.done;
        let mut follow_up = None;
        let entry = match &mut running.operation {
            Operation::Write { file, offset, buffer, range, durability } => {
                let fd = Fd(file.descriptor());
                let address = buffer[range.clone()].as_ptr();
                let length = u32::try_from(range.len()).expect("checked at submission");
                let flags = if *durability == Durability::Durable(DurableMethod::RwfDsync) {
                    libc::RWF_DSYNC
                } else {
                    0
                };
                let entry = match buffer.registration() {
                    Some(at) if at.ring == self.identity => {
                        let write = opcode::WriteFixed::new(fd, address, length, at.slot);
                        write.offset(*offset).rw_flags(flags).build()
                    }
                    _ => opcode::Write::new(fd, address, length).offset(*offset).rw_flags(flags).build(),
                };
                if *durability == Durability::Durable(DurableMethod::LinkedSync) {
                    let sync = opcode::Fsync::new(fd).flags(FsyncFlags::DATASYNC).build();
                    follow_up = Some(sync.user_data(u64::from(slot) | SYNC_PART));
                    entry.flags(squeue::Flags::IO_LINK)
                } else {
                    entry
                }
            }
            Operation::Read { file, offset, buffer, length } => {
                let rest = &mut buffer[done..*length];
                let count = u32::try_from(rest.len()).expect("checked at submission");
                let read = opcode::Read::new(Fd(file.descriptor()), rest.as_mut_ptr(), count);
                read.offset(*offset + done as u64).build()
            }
            Operation::Zero { file, offset, length } => {
                let count = u32::try_from(*length).expect("checked at submission");
                // The zeros are in a static.
                let write = opcode::Write::new(Fd(file.descriptor()), zeros().as_ptr(), count);
                write.offset(*offset).build()
            }
            Operation::SyncData { file } => {
                opcode::Fsync::new(Fd(file.descriptor())).flags(FsyncFlags::DATASYNC).build()
            }
            other if other.socket().is_some() => network::sqe(other, done),
            other => unreachable!("{} runs on a helper", other.name()),
        };
        running.cqes_left = 1 + u8::from(follow_up.is_some());
        self.push(&entry.user_data(u64::from(slot)));
        if let Some(follow_up) = follow_up {
            self.push(&follow_up);
        }
    }

    pub(super) fn push_sync_sqe(&mut self, slot: u32) {
        let running = self.table[slot as usize].as_mut().expect("the slot is in use");
        let Operation::Write { file, .. } = &running.operation else {
            unreachable!("only writes are followed by a sync")
        };
        let sync = opcode::Fsync::new(Fd(file.descriptor())).flags(FsyncFlags::DATASYNC).build();
        running.cqes_left = 1;
        self.push(&sync.user_data(u64::from(slot) | SYNC_PART));
    }
}
