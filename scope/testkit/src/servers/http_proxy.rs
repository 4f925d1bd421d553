//! A proxy that supports the method `CONNECT`, like the proxy of a company network. It runs in the test's process.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::thread;

/// Serves at `address` of the lab's network, until the test program ends.
#[track_caller]
pub fn start(address: SocketAddr) {
    let listener = TcpListener::bind(address).expect("the address is free");
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            // An error ends only this connection.
            thread::spawn(move || drop(tunnel(client)));
        }
    });
}

fn tunnel(mut client: TcpStream) -> io::Result<()> {
    let mut from_client = BufReader::new(client.try_clone()?);
    let head: Vec<_> = (&mut from_client).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let target = head.first().and_then(|line| line.strip_prefix("CONNECT ")?.split(' ').next());
    let mut server = TcpStream::connect(target.ok_or(io::ErrorKind::InvalidData)?)?;
    client.write_all(b"HTTP/1.1 200 Connection established\r\n\r\n")?;
    let mut to_server = server.try_clone()?;
    thread::spawn(move || io::copy(&mut from_client, &mut to_server).and_then(|_| to_server.shutdown(Shutdown::Write)));
    io::copy(&mut server, &mut client)?;
    client.shutdown(Shutdown::Write)
}
