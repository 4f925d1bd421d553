//! Opens a login link in the browser of this user.
//!
//! Other users of this machine can read command lines. So the command line of the browser does not contain the link. It
//! contains the address of a small server, which redirects the browser to the link. The server answers only programs of
//! this user.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Command, Stdio};
use std::time::Duration;

use procfs::net::TcpNetEntry;
use rustix::process::geteuid;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

/// Time for the browser to start and to ask for the link.
const BROWSER_START: Duration = Duration::from_secs(60);

/// Time limit of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum size of a request in bytes. Browsers send about 500.
const REQUEST_BYTES_MAX: usize = 16 << 10;

/// Starts the browser with a link. Returns `false` if this is not possible, for example because there is no graphical
/// desktop.
pub(crate) async fn open(link: String) -> bool {
    let has_desktop = ["DISPLAY", "WAYLAND_DISPLAY"].iter().any(|name| std::env::var_os(name).is_some());
    has_desktop && start(link).await.is_ok()
}

async fn start(link: String) -> io::Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    let mut command = Command::new("xdg-open");
    command.arg(format!("http://{address}/")).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut browser = command.spawn()?;
    // Some browsers run until they are closed.
    std::thread::spawn(move || browser.wait());
    tokio::spawn(timeout(BROWSER_START, redirect_all(listener, link)));
    Ok(())
}

async fn redirect_all(listener: TcpListener, link: String) {
    while let Ok((stream, client)) = listener.accept().await {
        if is_own(&listener, client) {
            tokio::spawn(timeout(REQUEST_TIMEOUT, redirect(stream, link.clone())));
        }
    }
}

/// Whether a program of this user has opened the connection.
fn is_own(listener: &TcpListener, client: SocketAddr) -> bool {
    listener
        .local_addr()
        .is_ok_and(|server| owner(&procfs::net::tcp().unwrap_or_default(), client, server) == Some(geteuid().as_raw()))
}

/// The user ID of the program that has connected `from` with `to`.
fn owner(sockets: &[TcpNetEntry], from: SocketAddr, to: SocketAddr) -> Option<u32> {
    sockets.iter().find(|socket| (socket.local_address, socket.remote_address) == (from, to)).map(|socket| socket.uid)
}

/// Responds to one request. If this fails, people can still create a new link.
async fn redirect(mut stream: TcpStream, link: String) -> io::Result<()> {
    let mut request = Vec::new();
    while !request.windows(4).any(|end| end == b"\r\n\r\n") {
        if request.len() > REQUEST_BYTES_MAX || stream.read_buf(&mut request).await? == 0 {
            return Ok(());
        }
    }
    let response = format!(
        "HTTP/1.1 303 See Other\r\nLocation: {link}\r\nCache-Control: no-store\r\nContent-Length: 0\r\n\
         Connection: close\r\n\r\n"
    );
    stream.write_all(response.as_bytes()).await?;
    stream.shutdown().await
}

#[cfg(test)]
mod tests {
    use procfs::FromReadSI as _;

    use super::*;

    #[tokio::test]
    async fn only_programs_of_this_user_are_redirected_to_the_link() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a free port");
        let address = listener.local_addr().expect("a bound socket");
        tokio::spawn(redirect_all(listener, "http://localhost:4040/#login=abc".to_owned()));
        let mut stream = TcpStream::connect(address).await.expect("the server listens");
        stream.write_all(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n").await.expect("the server reads");
        let mut response = String::new();
        stream.read_to_string(&mut response).await.expect("a response");
        assert!(
            response.starts_with("HTTP/1.1 303 ")
                && response.contains("Location: http://localhost:4040/#login=abc\r\n")
        );
    }

    #[cfg(target_endian = "little")]
    #[test]
    fn the_owner_of_a_connection_is_in_the_table_of_the_kernel() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n\
             0: 0100007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 1 1 0\n\
             1: 0100007F:1F90 0100007F:A1B2 01 00000000:00000000 00:00000000 00000000     0        0 2 1 0\n\
             2: 0100007F:A1B2 0100007F:1F90 01 00000000:00000000 00:00000000 00000000  1000        0 3 1 0\n";
        let table =
            &procfs::net::TcpNetEntries::from_read(table.as_bytes(), procfs::current_system_info()).expect("a table").0;
        let at = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        assert_eq!(owner(table, at(0xa1b2), at(0x1f90)), Some(1000));
        assert_eq!(owner(table, at(0xa1b3), at(0x1f90)), None);
    }
}
