//! A DNS server whose answers and delays a test decides. It runs in the test's process, at the address of the lab's bridge. On
//! port 53 it is the system's resolver of all hosts.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use crate::hosts::lab::OUTSIDE;

const HEADER_BYTES: usize = 12;
const UDP_BYTES_MAX: usize = 512;
const TYPE_A: [u8; 2] = [0, 1];
const TYPE_AAAA: [u8; 2] = [0, 28];

/// The reaction of the server to the queries for a name.
#[derive(Clone, Default)]
pub struct Reply {
    /// Without addresses, the name does not exist.
    pub addresses: Vec<Ipv4Addr>,
    pub delay: Duration,
    /// Whether queries for IPv6 addresses get no answer.
    pub ignores_ipv6: bool,
}

/// Gets a name. `None`: the server does not answer.
type Script = dyn Fn(&str) -> Option<Reply> + Send + Sync;

/// Starts a server for UDP and TCP, and returns its address. Its threads end with the test run.
pub fn serve(port: u16, script: impl Fn(&str) -> Option<Reply> + Send + Sync + 'static) -> SocketAddr {
    let address = SocketAddr::from((OUTSIDE, port));
    let udp = Arc::new(UdpSocket::bind(address).expect("the port is free in a new lab"));
    let tcp = TcpListener::bind(address).expect("the port is free in a new lab");
    let script = Arc::new(script);
    let mut buffer = [0; UDP_BYTES_MAX];
    let for_tcp = script.clone();
    thread::spawn(move || {
        while let Ok((length, client)) = udp.recv_from(&mut buffer) {
            let udp = udp.clone();
            let script = script.clone();
            thread::spawn(move || {
                answer(&buffer[..length], &*script, UDP_BYTES_MAX).map(|response| udp.send_to(&response, client))
            });
        }
    });
    thread::spawn(move || {
        for stream in tcp.incoming().flatten() {
            let script = for_tcp.clone();
            thread::spawn(move || serve_connection(stream, &*script));
        }
    });
    address
}

fn serve_connection(mut stream: TcpStream, script: &Script) -> io::Result<()> {
    loop {
        let mut length = [0; 2];
        stream.read_exact(&mut length)?;
        let mut query = vec![0; u16::from_be_bytes(length).into()];
        stream.read_exact(&mut query)?;
        if let Some(answer) = answer(&query, script, u16::MAX.into()) {
            stream.write_all(&[&two_bytes(answer.len())[..], &answer].concat())?;
        }
    }
}

/// The answer to a query (RFC 1035 §4.1). Returns after the delay of the reply.
fn answer(query: &[u8], script: &Script, bytes_max: usize) -> Option<Vec<u8>> {
    let mut labels = Vec::new();
    let mut at = HEADER_BYTES;
    while let length @ 1.. = usize::from(*query.get(at)?) {
        labels.push(String::from_utf8_lossy(query.get(at + 1..=at + length)?));
        at += 1 + length;
    }
    let question = query.get(HEADER_BYTES..at + 5)?;
    let kind = &query[at + 1..at + 3];
    let reply = script(&labels.join(".")).filter(|reply| !(reply.ignores_ipv6 && kind == TYPE_AAAA))?;
    // A pointer to the name of the question, the type A, the class IN, a TTL of 30 s, and the address.
    let record = |address: &Ipv4Addr| [&[0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 30, 0, 4][..], &address.octets()].concat();
    let mut records: Vec<_> = reply.addresses.iter().filter(|_| kind == TYPE_A).map(record).collect();
    let is_truncated = HEADER_BYTES + question.len() + records.concat().len() > bytes_max;
    records.retain(|_| !is_truncated);
    let flags = [if is_truncated { 0x83 } else { 0x81 }, if reply.addresses.is_empty() { 0x83 } else { 0x80 }];
    thread::sleep(reply.delay);
    Some([&query[..2], &flags, &[0, 1], &two_bytes(records.len()), &[0; 4], question, &records.concat()].concat())
}

fn two_bytes(number: usize) -> [u8; 2] {
    u16::try_from(number).expect("the answer fits into a DNS message").to_be_bytes()
}
