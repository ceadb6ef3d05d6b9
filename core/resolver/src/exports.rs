//! The C functions that replace those of glibc. The linker prefers them, so it leaves out the name service switch.

#![allow(unsafe_code)]

use std::ffi::{CStr, CString, c_char, c_int};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::ptr::null_mut;

use libc::{addrinfo, passwd, sockaddr_in, sockaddr_in6};

use crate::lookup::{LookupError, look_up};

// SAFETY: the signature is that of `inet_aton(3)`.
unsafe extern "C" {
    fn inet_aton(text: *const c_char, address: *mut libc::in_addr) -> c_int;
}

/// An element of the result, with the address to which it points.
#[repr(C)]
struct Entry {
    info: addrinfo,
    address: Address,
}

#[repr(C)]
union Address {
    v4: sockaddr_in,
    v6: sockaddr_in6,
}

/// Parses an address. Like glibc, it accepts `127.1` and `fe80::1%eth0`.
pub fn numeric(node: &CStr) -> Option<SocketAddr> {
    let (text, mut v4) = (node.to_str().ok()?, libc::in_addr { s_addr: 0 });
    // SAFETY: the text is terminated, and the address is writable.
    if !text.contains(char::is_whitespace) && unsafe { inet_aton(node.as_ptr(), &raw mut v4) } != 0 {
        return Some((Ipv4Addr::from(v4.s_addr.to_ne_bytes()), 0).into());
    }
    let (address, zone) = text.split_once('%').unwrap_or((text, "0"));
    let (address, interface): (Ipv6Addr, _) = (address.parse().ok()?, CString::new(zone).ok()?);
    // SAFETY: the name is terminated.
    let index = || Some(unsafe { libc::if_nametoindex(interface.as_ptr()) }).filter(|index| *index != 0);
    Some(SocketAddrV6::new(address, 0, 0, zone.parse().ok().or_else(index)?).into())
}

fn family_of(address: &SocketAddr) -> c_int {
    if address.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 }
}

fn prepend(next: *mut addrinfo, address: &SocketAddr, port: u16, socket_type: c_int) -> *mut addrinfo {
    // SAFETY: zero is valid for integers and raw pointers.
    let mut entry: Box<Entry> = Box::new(unsafe { std::mem::zeroed() });
    let (family, port) = (family_of(address) as libc::sa_family_t, port.to_be());
    let length = match address {
        SocketAddr::V4(it) => {
            let sin_addr = libc::in_addr { s_addr: u32::from_ne_bytes(it.ip().octets()) };
            entry.address.v4 = sockaddr_in { sin_family: family, sin_port: port, sin_addr, sin_zero: [0; 8] };
            size_of::<sockaddr_in>()
        }
        SocketAddr::V6(it) => {
            let (sin6_addr, sin6_scope_id) = (libc::in6_addr { s6_addr: it.ip().octets() }, it.scope_id());
            entry.address.v6 = sockaddr_in6 {
                sin6_family: family,
                sin6_port: port,
                sin6_flowinfo: 0,
                sin6_addr,
                sin6_scope_id,
            };
            size_of::<sockaddr_in6>()
        }
    };
    let info = &mut entry.info;
    (info.ai_family, info.ai_socktype, info.ai_addrlen, info.ai_next) =
        (family.into(), socket_type, length as u32, next);
    let entry = Box::into_raw(entry);
    // SAFETY: the entry was just allocated, and does not move until `freeaddrinfo`.
    unsafe { (*entry).info.ai_addr = (&raw mut (*entry).address).cast() };
    entry.cast()
}

/// The subset of `getaddrinfo(3)` that Rust's standard library uses: a host name, and at most a numeric service.
///
/// # Safety
/// `node` and `service` are null or terminated, `hints` is null or valid, and `result` is writable.
// SAFETY: the signature is that of the function in glibc.
#[unsafe(no_mangle)]
unsafe extern "C" fn getaddrinfo(
    node: *const c_char,
    service: *const c_char,
    hints: *const addrinfo,
    result: *mut *mut addrinfo,
) -> c_int {
    // SAFETY: the caller guarantees it.
    let [node, service] =
        [node, service].map(|text| (!text.is_null()).then(|| unsafe { CStr::from_ptr(text) }));
    // SAFETY: the caller guarantees it.
    let (family, socket_type) =
        unsafe { hints.as_ref() }.map_or((libc::AF_UNSPEC, 0), |it| (it.ai_family, it.ai_socktype));
    let Ok(port) = service.map_or(Ok(0), |it| it.to_string_lossy().parse()) else { return libc::EAI_SERVICE };
    let Some(node) = node.filter(|it| !it.is_empty()) else { return libc::EAI_NONAME };
    let by_name =
        || look_up(&node.to_string_lossy()).map(|found| found.into_iter().map(|it| (it, 0).into()).collect());
    let addresses: Vec<SocketAddr> = match numeric(node).map_or_else(by_name, |it| Ok(vec![it])) {
        Ok(addresses) => addresses,
        Err(LookupError::NotFound) => return libc::EAI_NONAME,
        Err(LookupError::Failed(_)) => return libc::EAI_AGAIN,
    };
    let wanted = addresses.iter().filter(|it| [libc::AF_UNSPEC, family_of(it)].contains(&family));
    let first = wanted.rfold(null_mut(), |next, address| prepend(next, address, port, socket_type));
    // SAFETY: the caller guarantees it.
    unsafe { result.write(first) };
    if first.is_null() { libc::EAI_NONAME } else { 0 }
}

/// # Safety
/// `list` is a result of [`getaddrinfo`] that has not been freed.
// SAFETY: the signature is that of the function in glibc.
#[unsafe(no_mangle)]
unsafe extern "C" fn freeaddrinfo(mut list: *mut addrinfo) {
    while !list.is_null() {
        // SAFETY: each element is the first field of an `Entry` from `prepend`.
        list = unsafe { Box::from_raw(list.cast::<Entry>()) }.info.ai_next;
    }
}

/// `getpwuid_r(3)` for the users in `/etc/passwd`. Dependencies call it for a home directory or a default user name.
///
/// # Safety
/// `entry` and `result` are writable, and `buffer` has `length` writable bytes.
// SAFETY: the signature is that of the function in glibc.
#[unsafe(no_mangle)]
unsafe extern "C" fn getpwuid_r(
    user: libc::uid_t,
    entry: *mut passwd,
    buffer: *mut c_char,
    length: usize,
    result: *mut *mut passwd,
) -> c_int {
    // SAFETY: the caller guarantees the pointers, the stream is open until the end, and each successful read fills `entry`.
    unsafe {
        result.write(null_mut());
        let file = libc::fopen(c"/etc/passwd".as_ptr(), c"re".as_ptr());
        if file.is_null() {
            return 0;
        }
        let status = loop {
            let status = libc::fgetpwent_r(file, entry, buffer, length, result);
            if status != 0 || (*entry).pw_uid == user {
                break status;
            }
        };
        libc::fclose(file);
        if status == libc::ENOENT { 0 } else { status }
    }
}

#[cfg(test)]
mod tests {
    use std::net::ToSocketAddrs;

    use super::*;

    #[test]
    fn the_standard_library_gets_the_addresses_in_all_notations() {
        for (host, expected) in
            [("127.1", "127.0.0.1:80"), ("0", "0.0.0.0:80"), ("fe80::1%lo", "[fe80::1%1]:80")]
        {
            assert_eq!(Vec::from_iter((host, 80).to_socket_addrs().unwrap()), [expected.parse().unwrap()]);
        }
        assert!(
            ("localhost", 80).to_socket_addrs().unwrap().all(|it| it.ip().is_loopback() && it.port() == 80)
        );
        assert!(("a..b", 80).to_socket_addrs().is_err());
    }

    #[test]
    fn users_come_from_the_file() {
        let name_of = |user| {
            // SAFETY: zero is valid for integers and raw pointers.
            let (mut entry, mut buffer, mut found): (passwd, _, _) =
                (unsafe { std::mem::zeroed() }, [0; 4096], null_mut());
            // SAFETY: all pointers are writable.
            let status = unsafe {
                getpwuid_r(user, &raw mut entry, buffer.as_mut_ptr(), buffer.len(), &raw mut found)
            };
            assert_eq!(status, 0);
            // SAFETY: the name is in the buffer.
            (!found.is_null()).then(|| unsafe { CStr::from_ptr(entry.pw_name) }.to_owned())
        };
        assert_eq!([name_of(0), name_of(1_234_567)], [Some(c"root".to_owned()), None]);
    }
}
