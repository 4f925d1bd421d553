//! Creates the network traffic of the end-to-end tests that busybox cannot create, for example thousands of connections, or
//! connections of an exact duration. The program is statically linked, because the tests' container image has no libraries.
//!
//! ```text
//! traffic serve PORT                       accepts connections, reads each to its end and closes it
//! traffic hand-over PORT SECONDS           accepts connections and passes each to a child process after SECONDS
//! traffic serve-udp PORT                   responds to every datagram
//! traffic connect TO RATE LIFE_MS SECONDS  opens RATE connections per second for SECONDS, closes each after LIFE_MS,
//!                                          and then prints their number
//! traffic burst TO COUNT                   opens COUNT connections, keeps the first one open and closes the others at once
//! traffic every TO SECONDS                 opens a connection every SECONDS and closes it at once
//! traffic check TO                         opens one connection, closes it after 10 ms, and ends
//! traffic checks TO RATE                   starts RATE processes per second that each run `check`
//! traffic once TO SECONDS                  opens one connection, closes it after SECONDS, and keeps running
//! traffic ask TO connected|unconnected     sends a datagram per second from one socket, which is connected or not
//! traffic answer PORT                      accepts connections, and once per second sends back what it received
//! traffic hold COUNT TO...                 opens COUNT connections to each TO, and sends a byte per second on each
//! traffic push TO BYTES                    opens one connection and sends BYTES per second on it, evenly
//! traffic storm TO COUNT                   sends one datagram from each of COUNT local ports
//! traffic serve-unix PATH                  accepts connections on a Unix socket, and keeps them open
//! traffic hold-unix PATH                   opens one connection to a Unix socket, and keeps it open
//! traffic serve-in NETNS PORT              like `serve`, but only the socket is in the network namespace at this path
//! traffic without-main-thread COMMAND...   runs one of the above on another thread, and ends the main thread
//! ```
//! `TO` is an address with a port: `10.0.0.2:80`, `[fe80::1%2]:80`.

use std::error::Error;
use std::ffi::{c_int, c_long};
use std::fs::File;
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// Maximum number of connections that `serve` and `connect` handle at the same time, each on its own thread.
const THREADS: usize = 32;

/// A time longer than any test.
const FOREVER: Duration = Duration::from_secs(100_000);

/// Interval between two messages on an open connection.
const BEAT: Duration = Duration::from_secs(1);

/// `push` divides the bytes of each [`BEAT`] into this number of parts.
const PORTIONS: u32 = 50;

/// Interval between two attempts to connect to a server that does not listen yet.
const RETRY: Duration = Duration::from_millis(50);

/// First local port that [`storm`] uses.
const FIRST_PORT: u16 = 1024;

type Outcome = Result<(), Box<dyn Error>>;

fn main() -> Outcome {
    run(&std::env::args().skip(1).collect::<Vec<_>>())
}

fn run(arguments: &[String]) -> Outcome {
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments[..] {
        ["serve", port] => serve(port.parse()?),
        ["serve-in", netns, port] => serve_in(netns, port.parse()?),
        ["hand-over", port, seconds] => hand_over(port.parse()?, Duration::from_secs(seconds.parse()?)),
        ["serve-unix", path] => {
            UnixListener::bind(path)?.incoming().for_each(std::mem::forget);
            Ok(())
        }
        ["hold-unix", path] => loop {
            thread::sleep(UnixStream::connect(path).as_ref().map_or(RETRY, |_| FOREVER));
        },
        ["serve-udp", port] => serve_udp(port.parse()?),
        ["connect", to, rate, life_ms, seconds] => {
            let life = Duration::from_millis(life_ms.parse()?);
            connect(to.parse()?, rate.parse()?, life, Duration::from_secs(seconds.parse()?))
        }
        ["burst", to, count] => burst(to.parse()?, count.parse()?),
        ["every", to, seconds] => every(to.parse()?, Duration::from_secs(seconds.parse()?)),
        ["check", to] => check(to.parse()?),
        ["checks", to, rate] => checks(to, rate.parse()?),
        ["once", to, seconds] => once(to.parse()?, Duration::from_secs(seconds.parse()?)),
        ["ask", to, "connected"] => ask(to.parse()?, true),
        ["ask", to, "unconnected"] => ask(to.parse()?, false),
        ["answer", port] => respond(port.parse()?),
        ["hold", count, ref servers @ ..] => hold(count.parse()?, servers),
        ["push", to, bytes] => push(to.parse()?, bytes.parse()?),
        ["storm", to, count] => storm(to.parse()?, count.parse()?),
        ["without-main-thread", ref command @ ..] => without_main_thread(command),
        _ => Err(format!("unknown arguments: {arguments:?}").into()),
    }
}

fn without_main_thread(command: &[&str]) -> Outcome {
    /// Number of exit(2), which ends only the calling thread.
    const EXIT: c_long = if cfg!(target_arch = "x86_64") { 60 } else { 93 };
    unsafe extern "C" {
        fn syscall(number: c_long, ...) -> c_long;
    }
    let command: Vec<String> = command.iter().map(ToString::to_string).collect();
    thread::spawn(move || run(&command).expect("the command works"));
    // SAFETY: the other thread uses nothing that belongs to this thread.
    unsafe { syscall(EXIT, 0) };
    Err("the main thread did not end".into())
}

fn serve_in(netns: &str, port: u16) -> Outcome {
    unsafe extern "C" {
        safe fn setns(fd: c_int, kind: c_int) -> c_int;
    }
    let listen = || {
        let netns = File::open(netns)?;
        assert_eq!(setns(netns.as_raw_fd(), 0), 0, "cannot enter the namespace");
        TcpListener::bind((Ipv6Addr::UNSPECIFIED, port))
    };
    accept_all(&thread::scope(|scope| scope.spawn(listen).join().expect("the thread does not panic"))?)
}

fn serve(port: u16) -> Outcome {
    accept_all(&TcpListener::bind((Ipv6Addr::UNSPECIFIED, port))?)
}

fn accept_all(listener: &TcpListener) -> Outcome {
    thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                loop {
                    let Ok((mut stream, _)) = listener.accept() else { continue };
                    // A reset by the client also ends the connection.
                    while stream.read(&mut [0; 256]).is_ok_and(|length| length > 0) {}
                }
            });
        }
    });
    Ok(())
}

fn hand_over(port: u16, after: Duration) -> Outcome {
    let listener = TcpListener::bind((Ipv6Addr::UNSPECIFIED, port))?;
    let mut children = Vec::new();
    loop {
        let (stream, _) = listener.accept()?;
        thread::sleep(after);
        let input = OwnedFd::from(stream.try_clone()?);
        let output = OwnedFd::from(stream);
        children.push(Command::new("cat").stdin(input).stdout(output).spawn()?);
    }
}

fn serve_udp(port: u16) -> Outcome {
    let socket = UdpSocket::bind((Ipv6Addr::UNSPECIFIED, port))?;
    let mut datagram = [0; 256];
    loop {
        let (length, from) = socket.recv_from(&mut datagram)?;
        // The client may have ended already.
        let _ = socket.send_to(&datagram[..length], from);
    }
}

/// Opens connection `n` at `n / rate` seconds after the start. Any thread may open it.
fn connect(to: SocketAddr, rate: u64, life: Duration, length: Duration) -> Outcome {
    let start = Instant::now();
    let next = AtomicU64::new(0);
    let made = AtomicU64::new(0);
    let total = rate * length.as_secs();
    thread::scope(|scope| {
        for _ in 0..THREADS.min(usize::try_from(rate).unwrap_or(THREADS)) {
            scope.spawn(|| {
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    if number >= total {
                        return;
                    }
                    let due = start + Duration::from_nanos(number * 1_000_000_000 / rate);
                    thread::sleep(due.saturating_duration_since(Instant::now()));
                    if let Ok(stream) = TcpStream::connect(to) {
                        made.fetch_add(1, Ordering::Relaxed);
                        thread::sleep(life);
                        drop(stream);
                    }
                }
            });
        }
    });
    println!("made {}", made.load(Ordering::Relaxed));
    thread::sleep(FOREVER);
    Ok(())
}

fn burst(to: SocketAddr, count: u32) -> Outcome {
    let _first = TcpStream::connect(to)?;
    for _ in 1..count {
        thread::sleep(Duration::from_millis(10));
        drop(TcpStream::connect(to)?);
    }
    thread::sleep(FOREVER);
    Ok(())
}

fn every(to: SocketAddr, pause: Duration) -> Outcome {
    loop {
        drop(TcpStream::connect(to)?);
        thread::sleep(pause);
    }
}

fn check(to: SocketAddr) -> Outcome {
    // The server may not listen yet.
    let _stream = TcpStream::connect(to);
    thread::sleep(Duration::from_millis(10));
    Ok(())
}

fn checks(to: &str, rate: u32) -> Outcome {
    let start = Instant::now();
    for number in 1.. {
        Command::new(std::env::current_exe()?).args(["check", to]).status()?;
        thread::sleep((start + BEAT * number / rate).saturating_duration_since(Instant::now()));
    }
    Ok(())
}

fn once(to: SocketAddr, length: Duration) -> Outcome {
    let stream = TcpStream::connect(to)?;
    thread::sleep(length);
    drop(stream);
    thread::sleep(FOREVER);
    Ok(())
}

fn ask(to: SocketAddr, connected: bool) -> Outcome {
    let any: IpAddr = if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0))?;
    if connected {
        socket.connect(to)?;
    }
    loop {
        // Fails while the server does not listen yet.
        let _ = if connected { socket.send(b"ping") } else { socket.send_to(b"ping", to) };
        thread::sleep(Duration::from_secs(1));
    }
}

/// Serves all connections on one thread. A thread per connection would use most of the machine's CPU time.
fn respond(port: u16) -> Outcome {
    let listener = TcpListener::bind((Ipv6Addr::UNSPECIFIED, port))?;
    let streams = Mutex::new(Vec::new());
    thread::scope(|scope| {
        scope.spawn(|| {
            for stream in listener.incoming().flatten().filter(|stream| stream.set_nonblocking(true).is_ok()) {
                streams.lock().expect("no thread panics").push(stream);
            }
        });
        loop {
            streams.lock().expect("no thread panics").retain_mut(echo);
            thread::sleep(BEAT);
        }
    })
}

/// Sends back what the client has sent. Returns whether the connection is still open.
fn echo(stream: &mut TcpStream) -> bool {
    let mut message = [0; 256];
    match stream.read(&mut message) {
        Ok(0) => false,
        Ok(length) => stream.write_all(&message[..length]).is_ok(),
        Err(error) => error.kind() == ErrorKind::WouldBlock,
    }
}

fn hold(count: usize, servers: &[&str]) -> Outcome {
    let mut streams = Vec::new();
    for server in servers {
        let server: SocketAddr = server.parse()?;
        for _ in 0..count {
            streams.push(open(server)?);
        }
    }
    println!("holds {}", streams.len());
    loop {
        for stream in &mut streams {
            // The read fails if the server has not responded yet.
            let _ = stream.read(&mut [0; 256]);
            stream.write_all(b".")?;
        }
        thread::sleep(BEAT);
    }
}

fn push(to: SocketAddr, bytes: usize) -> Outcome {
    let mut stream = TcpStream::connect(to)?;
    let load = vec![b'.'; bytes / PORTIONS as usize];
    let start = Instant::now();
    for portion in 1.. {
        stream.write_all(&load)?;
        thread::sleep((start + BEAT * portion / PORTIONS).saturating_duration_since(Instant::now()));
    }
    Ok(())
}

/// Connects as soon as the server listens. Reads on the connection do not block.
fn open(server: SocketAddr) -> Result<TcpStream, Box<dyn Error>> {
    loop {
        if let Ok(stream) = TcpStream::connect(server) {
            stream.set_nonblocking(true)?;
            return Ok(stream);
        }
        thread::sleep(RETRY);
    }
}

fn storm(to: SocketAddr, count: u16) -> Outcome {
    for port in (FIRST_PORT..).take(count.into()) {
        // Skips ports that are in use.
        let Ok(socket) = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port)) else { continue };
        let _ = socket.send_to(b"ping", to);
    }
    println!("sent");
    Ok(())
}
