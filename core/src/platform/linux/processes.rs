//! The resources that processes use, as described in `/proc`.

use std::path::Path;

use super::{field, size_field};

/// The unit of `utime` and `stime`, which is fixed for user space.
const TICKS_PER_SECOND: f64 = 100.0;

/// The resident memory of this process without mapped files, in bytes.
pub fn anonymous_memory_bytes() -> Option<u64> {
    size_field("/proc/self/status", "RssAnon")
}

/// The resident memory of this process, in bytes.
pub fn resident_memory_bytes() -> Option<u64> {
    size_field("/proc/self/status", "VmRSS")
}

/// The user and system CPU time of a process.
pub fn cpu_seconds(process_id: u32) -> Option<f64> {
    let text = std::fs::read_to_string(format!("/proc/{process_id}/stat")).ok()?;
    let after_name = text.rsplit(')').next()?;
    // The state, which follows the name, is field 3. `utime` and `stime` are fields 14 and 15.
    let ticks = |field: usize| after_name.split_whitespace().nth(field - 3)?.parse::<f64>().ok();
    Some((ticks(14)? + ticks(15)?) / TICKS_PER_SECOND)
}

/// The bytes that a process has written to disks.
pub fn written_bytes(process_id: u32) -> Option<u64> {
    field(&format!("/proc/{process_id}/io"), "write_bytes")?.parse().ok()
}

/// The name and the ID of the process that listens on a port, if this user may see it.
pub fn listening_process(port: u16) -> Option<(String, u32)> {
    let tables =
        ["/proc/net/tcp", "/proc/net/tcp6"].map(|path| std::fs::read_to_string(path).unwrap_or_default());
    let inode = tables.iter().flat_map(|table| table.lines()).find_map(|line| listening_inode(line, port))?;
    let socket = format!("socket:[{inode}]");
    let processes = std::fs::read_dir("/proc").ok()?.flatten();
    let processes = processes.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let has_socket = |process: &u32| {
        let descriptors = std::fs::read_dir(format!("/proc/{process}/fd")).into_iter().flatten().flatten();
        let mut links = descriptors.filter_map(|entry| std::fs::read_link(entry.path()).ok());
        links.any(|link| link == Path::new(&socket))
    };
    let process = processes.into_iter().find(has_socket)?;
    let name = std::fs::read_to_string(format!("/proc/{process}/comm")).ok()?;
    Some((name.trim().to_owned(), process))
}

/// The inode of the socket in a line of `/proc/net/tcp`, if it listens on the port.
fn listening_inode(line: &str, port: u16) -> Option<u64> {
    const LISTEN: &str = "0A";
    let fields: Vec<&str> = line.split_whitespace().collect();
    let (_, found) = fields.get(1)?.rsplit_once(':')?;
    let is_match = u16::from_str_radix(found, 16) == Ok(port) && fields.get(3) == Some(&LISTEN);
    is_match.then(|| fields.get(9)?.parse().ok()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_process_is_measured() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let owner = listening_process(listener.local_addr().unwrap().port());
        assert_eq!(owner.map(|(_, process_id)| process_id), Some(std::process::id()));
        assert!(anonymous_memory_bytes().unwrap() > 0 && resident_memory_bytes().unwrap() > 0);
        let before = cpu_seconds(std::process::id()).unwrap();
        assert!((0..10_000_000).any(|_| cpu_seconds(std::process::id()).unwrap() > before));
    }
}
