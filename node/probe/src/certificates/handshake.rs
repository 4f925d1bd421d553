//! One TLS handshake that only looks at the certificate of the server.

use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

use certificates::{AnyCertificate, parse};
use flows::CERTIFICATE_CLIENT;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection};
use socket2::{Domain, Socket, Type};
use topology::model::fact::Certificate;

/// Time limit of the connection, and of the handshake.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The certificate that a server presents for a name. `None` if it has none, or only one for other names.
pub(super) fn certificate(server: SocketAddr, name: Option<&str>) -> Option<Certificate> {
    let observer = Arc::new(AnyCertificate::default());
    // A server that wants a certificate of the client fails the handshake, but only after it has sent its own.
    let _ = shake_hands(server, name, observer.clone());
    parse(observer.presented()?, name, server.port())
}

fn shake_hands(
    server: SocketAddr,
    name: Option<&str>,
    observer: Arc<AnyCertificate>,
) -> Result<(), Box<dyn std::error::Error>> {
    let builder =
        ClientConfig::builder_with_provider(outbound::crypto_provider()).with_safe_default_protocol_versions()?;
    let config = builder.dangerous().with_custom_certificate_verifier(observer).with_no_client_auth();
    let name = name.map_or(Ok(server.ip().into()), |name| ServerName::try_from(name.to_owned()))?;
    let mut tls = ClientConnection::new(config.into(), name)?;

    let socket = Socket::new(Domain::for_address(server), Type::STREAM, None)?;
    if server.is_ipv4() && server.ip().is_loopback() {
        socket.bind(&SocketAddr::from((CERTIFICATE_CLIENT, 0)).into())?;
    }
    socket.connect_timeout(&server.into(), TIMEOUT)?;
    let mut stream = TcpStream::from(socket);
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    let began = Instant::now();
    while tls.is_handshaking() && began.elapsed() < TIMEOUT {
        if tls.wants_write() {
            tls.write_tls(&mut stream)?;
        } else if tls.read_tls(&mut stream)? == 0 {
            break;
        }
        tls.process_new_packets()?;
    }
    // The goodbye keeps the server from logging an error. In one packet with the end of the handshake, it would look like a request.
    stream.set_nodelay(true)?;
    tls.write_tls(&mut stream)?;
    tls.send_close_notify();
    tls.write_tls(&mut stream)?;
    Ok(())
}
