//! Lookups with name servers that fail in different ways. A lookup that waits for a timeout of `NEVER` hangs its test.

use std::io::{Read, Write};
use std::net::{Ipv6Addr, TcpListener, UdpSocket};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use hickory_proto::op::{Message, OpCode, ResponseCode};
use hickory_proto::rr::Record;

use super::*;

const NEVER: Duration = Duration::from_secs(86_400);
const ONE: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 1, 1));
const TWO: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 1, 2));
const SIX: IpAddr = IpAddr::V6(Ipv6Addr::LOCALHOST);

/// A server that sends these datagrams for each query.
fn raw_server(respond: impl Fn(&Message) -> Vec<Vec<u8>> + Send + 'static) -> SocketAddr {
    let (socket, mut buffer) = (UdpSocket::bind("127.0.0.1:0").unwrap(), [0; 512]);
    let address = socket.local_addr().unwrap();
    std::thread::spawn(move || {
        while let Ok((length, client)) = socket.recv_from(&mut buffer) {
            for bytes in respond(&Message::from_vec(&buffer[..length]).unwrap()) {
                socket.send_to(&bytes, client).unwrap();
            }
        }
    });
    address
}

fn server(respond: impl Fn(&Message) -> Option<Message> + Send + 'static) -> SocketAddr {
    raw_server(move |request| Vec::from_iter(respond(request).map(|it| it.to_vec().unwrap())))
}

/// The response of a server that knows only this name.
fn knowing(request: &Message, name: &str, addresses: &[IpAddr]) -> Message {
    let mut response = Message::response(request.id, OpCode::Query);
    response.add_queries(request.queries.clone()).metadata.recursion_available = true;
    if name_in(request) == name {
        let addresses = addresses.iter().filter(|it| it.is_ipv6() == is_for_ipv6(request));
        let record = |it: &IpAddr| Record::from_rdata(request.queries[0].name.clone(), 5, (*it).into());
        response.add_answers(addresses.map(record));
    } else {
        response.metadata.response_code = ResponseCode::NXDomain;
    }
    response
}

fn healthy(name: &'static str, address: IpAddr) -> SocketAddr {
    server(move |request| Some(knowing(request, name, &[address])))
}

fn error(request: &Message, code: ResponseCode) -> Message {
    Message::error_msg(request.id, OpCode::Query, code)
}

fn name_in(request: &Message) -> String {
    request.queries[0].name.to_ascii()
}

fn is_for_ipv6(request: &Message) -> bool {
    request.queries[0].query_type == RecordType::AAAA
}

fn settings(lines: &str, servers: &[SocketAddr], timeout: Duration) -> Dns {
    let mut dns = Dns::parse(&format!("search .\n{lines}"));
    (dns.servers, dns.transport.timeout) = (servers.to_vec(), timeout);
    dns
}

fn look_up(lines: &str, servers: &[SocketAddr], name: &str) -> Result<Vec<IpAddr>, LookupError> {
    settings(lines, servers, NEVER).look_up(&Name::from_str_relaxed(name).unwrap())
}

/// A lookup in which only a failure leads to the next server.
fn without_delay(servers: &[SocketAddr], name: &str) -> Result<Vec<IpAddr>, LookupError> {
    let (dns, name) = (settings("", servers, NEVER), Name::from_str_relaxed(name).unwrap());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(dns.search(&name, &mut dns.pass(NEVER)))
}

#[test]
fn the_number_of_dots_decides_where_the_search_starts() {
    let dns = Dns::parse("search one.test a..b my_net # three\nsearch\noptions ndots:2");
    let candidates = |name| {
        Vec::from_iter(dns.candidates(&Name::from_str_relaxed(name).unwrap()).iter().map(Name::to_ascii))
            .join(" ")
    };
    assert_eq!(candidates("my_app.x"), "my_app.x.one.test. my_app.x.my_net. my_app.x.");
    assert_eq!(candidates("a.b.c"), "a.b.c. a.b.c.one.test. a.b.c.my_net.");
    assert_eq!(candidates("a."), "a.");
}

#[test]
fn settings_are_limited_and_a_server_keeps_its_interface() {
    let servers = ["fe80::1%lo", "invalid", "10.0.0.2", "10.0.0.3", "10.0.0.4"];
    let dns = Dns::parse(
        &(servers.map(|it| format!("nameserver {it}\n")).concat() + "options timeout:99 attempts:0"),
    );
    assert_eq!(dns.servers, ["[fe80::1%1]:53", "10.0.0.2:53", "10.0.0.3:53"].map(|it| it.parse().unwrap()));
    assert_eq!((dns.transport.timeout.as_secs(), dns.attempt_count), (30, 1));
    assert_eq!(Dns::parse("").servers, ["127.0.0.1:53".parse().unwrap()]);
}

#[test]
fn stopped_servers_are_skipped_at_once() {
    // The kernel refuses datagrams for a socket that is connected elsewhere, and no other test can take its port.
    let sockets = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").unwrap());
    let [first, second] = sockets.each_ref().map(|it| it.local_addr().unwrap());
    sockets.iter().for_each(|it| it.connect(it.local_addr().unwrap()).unwrap());
    assert_eq!(without_delay(&[first, second, healthy("db.", ONE)], "db"), Ok(vec![ONE]));
    assert!(matches!(without_delay(&[first, second], "db"), Err(LookupError::Failed(_))));
}

#[test]
fn useless_responses_lead_to_the_next_server_at_once() {
    let without_recursion = server(|request| {
        let mut response = knowing(request, "db.", &[]);
        response.metadata.recursion_available = false;
        Some(response)
    });
    let refusing = server(|request| Some(error(request, ResponseCode::Refused)));
    let garbled =
        raw_server(|request| vec![knowing(request, "db.", &[TWO]).to_vec().unwrap()[..14].to_vec()]);
    for first in [without_recursion, refusing, garbled] {
        assert_eq!(without_delay(&[first, healthy("db.", ONE)], "db"), Ok(vec![ONE]));
        assert!(matches!(without_delay(&[first], "db"), Err(LookupError::Failed(_))));
    }
}

#[test]
fn the_first_server_decides_that_a_name_does_not_exist() {
    assert_eq!(
        without_delay(&[healthy("other.", ONE), healthy("db.", TWO)], "db"),
        Err(LookupError::NotFound)
    );
}

#[test]
fn silent_servers_are_overtaken_and_asked_for_only_one_candidate() {
    let asked = Arc::new(Mutex::new(Vec::new()));
    let [first, second] = [asked.clone(), asked.clone()].map(|asked| {
        server(move |request| {
            asked.lock().unwrap().push(name_in(request));
            None
        })
    });
    assert_eq!(look_up("search a b c", &[first, second, healthy("db.c.", ONE)], "db"), Ok(vec![ONE]));
    assert!(asked.lock().unwrap().iter().all(|it| it == "db.a."));
}

#[test]
fn a_slow_server_is_heard_if_the_others_do_not_know_the_name() {
    let slow = server(|request| {
        std::thread::sleep(NEXT_SERVER_DELAY * 3 / 2);
        Some(knowing(request, "db.", &[ONE]))
    });
    assert_eq!(look_up("options no-aaaa", &[slow, healthy("other.", TWO)], "db"), Ok(vec![ONE]));
}

#[test]
fn a_failure_is_retried() {
    let count = AtomicUsize::new(0);
    let recovering = server(move |request| match count.fetch_add(1, Ordering::Relaxed) {
        0 => Some(error(request, ResponseCode::ServFail)),
        _ => Some(knowing(request, "db.", &[ONE])),
    });
    assert_eq!(look_up("options no-aaaa", &[recovering], "db"), Ok(vec![ONE]));
}

#[test]
fn dropped_queries_for_ipv6_do_not_end_the_search() {
    let only_ipv4 = server(|request| (!is_for_ipv6(request)).then(|| knowing(request, "db.b.", &[ONE])));
    for lines in ["search a b", "search a b\noptions no-aaaa"] {
        assert_eq!(look_up(lines, &[only_ipv4], "db"), Ok(vec![ONE]));
        assert_eq!(look_up(lines, &[only_ipv4], "absent"), Err(LookupError::NotFound));
    }
}

#[test]
fn each_family_finds_its_own_server() {
    let failing = |request: &Message| Some(error(request, ResponseCode::ServFail));
    for fault in [failing, |_: &Message| None] {
        let first = server(move |it| if is_for_ipv6(it) { fault(it) } else { Some(knowing(it, "db.", &[])) });
        assert_eq!(look_up("", &[first, healthy("db.", SIX)], "db"), Ok(vec![SIX]));
    }
}

#[test]
fn a_candidate_without_a_response_excludes_only_later_domains() {
    let look_up = |lost, known, name| {
        let server = server(move |it| (name_in(it) != lost).then(|| knowing(it, known, &[ONE])));
        let dns = settings("search a b\noptions attempts:1", &[server], Duration::from_secs(2));
        dns.look_up(&Name::from_str_relaxed(name).unwrap())
    };
    assert_eq!(look_up("db.x.", "db.x.b.", "db.x"), Ok(vec![ONE]));
    assert_eq!(look_up("db.a.", "db.", "db"), Ok(vec![ONE]));
    assert_eq!(
        look_up("db.a.", "db.b.", "db"),
        Err(LookupError::failed("name server 127.0.0.1 does not respond"))
    );
}

#[test]
fn a_datagram_may_exceed_512_bytes() {
    let many = Vec::from_iter((1..=200).map(|it| IpAddr::from([127, 0, 2, it])));
    let expected = Ok(many.clone());
    assert_eq!(look_up("", &[server(move |it| Some(knowing(it, "db.", &many)))], "db"), expected);
}

#[test]
fn datagrams_that_do_not_respond_to_the_query_are_ignored() {
    let noisy = raw_server(|request| {
        let [mut other_id, mut other_name] = [(); 2].map(|()| knowing(request, "db.", &[TWO]));
        other_id.metadata.id ^= 1;
        other_name.queries[0].name = Name::root();
        let messages = [other_id, other_name, request.clone(), knowing(request, "db.", &[ONE])];
        [vec![0]].into_iter().chain(messages.map(|it| it.to_vec().unwrap())).collect()
    });
    assert_eq!(look_up("", &[noisy], "db"), Ok(vec![ONE]));
}

#[test]
fn tcp_is_used_on_request_and_after_a_truncated_datagram() {
    let truncating = || {
        raw_server(|request| {
            let mut response = knowing(request, "db.", &[TWO]);
            response.metadata.truncation = true;
            vec![response.to_vec().unwrap()[..14].to_vec()]
        })
    };
    let cases: [(_, &dyn Fn() -> SocketAddr); 2] =
        [("", &truncating), ("options use-vc", &|| server(|_| None))];
    for (lines, udp) in cases {
        let listener = (0..100).find_map(|_| TcpListener::bind(udp()).ok()).unwrap();
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || -> std::io::Result<()> {
            loop {
                let (mut stream, mut length) = (listener.accept()?.0, [0; 2]);
                stream.read_exact(&mut length)?;
                let mut request = vec![0; u16::from_be_bytes(length).into()];
                stream.read_exact(&mut request)?;
                let bytes = knowing(&Message::from_vec(&request).unwrap(), "db.", &[ONE]).to_vec().unwrap();
                stream.write_all(&[&(bytes.len() as u16).to_be_bytes(), &bytes[..]].concat())?;
            }
        });
        assert_eq!(look_up(lines, &[address], "db"), Ok(vec![ONE]));
    }
}
