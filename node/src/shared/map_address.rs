//! The addresses under which people open the map.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};

/// An address on the Internet that no machine has (RFC 5737). It only selects the network interface.
const ANYWHERE: (Ipv4Addr, u16) = (Ipv4Addr::new(192, 0, 2, 1), 9);

/// The URLs of the map. If `address` means all addresses, there is a URL for each address of the host.
#[must_use]
pub fn urls(address: SocketAddr) -> Vec<String> {
    let hosts = if address.ip().is_unspecified() {
        let own = probe::host::addresses();
        own.into_iter().filter(|own| own.is_ipv4() || address.is_ipv6()).collect()
    } else {
        vec![address.ip()]
    };
    let url = |ip: IpAddr| format!("http://{}/", SocketAddr::new(ip, address.port()));
    let local = address.ip().is_unspecified().then(|| format!("http://localhost:{}/", address.port()));
    local.into_iter().chain(hosts.into_iter().map(url)).collect()
}

/// The URL for a browser on this machine. `None` if the page does not respond on `localhost`.
#[must_use]
pub fn local_url(address: SocketAddr) -> Option<String> {
    let is_local = address.ip().is_unspecified() || address.ip().is_loopback();
    let host = if address.ip().is_loopback() { address.ip() } else { Ipv4Addr::LOCALHOST.into() };
    let host = if host == Ipv4Addr::LOCALHOST { "localhost".to_owned() } else { host_in_url(host) };
    is_local.then(|| format!("http://{host}:{}/", address.port()))
}

/// The encrypted URL for a browser on another machine. `None` if others cannot reach the page.
#[must_use]
pub fn remote_url(address: SocketAddr) -> Option<String> {
    let ip = if address.ip().is_unspecified() { main_address()? } else { address.ip() };
    (!ip.is_loopback()).then(|| format!("https://{}:{}/", host_in_url(ip), address.port()))
}

/// The URL that works on the most machines.
#[must_use]
pub fn best_url(address: SocketAddr) -> Option<String> {
    remote_url(address).or_else(|| local_url(address))
}

fn host_in_url(ip: IpAddr) -> String {
    if ip.is_ipv6() { format!("[{ip}]") } else { ip.to_string() }
}

/// The address with which this machine reaches other networks. This sends nothing: connecting a UDP socket only selects
/// a route.
#[must_use]
pub fn main_address() -> Option<IpAddr> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok();
    let routed = socket.and_then(|socket| socket.connect(ANYWHERE).and_then(|()| socket.local_addr()).ok());
    // Without a default route, any address of this machine is better than none.
    routed.map(|address| address.ip()).or_else(|| probe::host::addresses().into_iter().next())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_machine_gets_a_url_that_works_there() {
        let cases = [
            // Columns: the address of the page; the URL for this machine; the URL for other machines.
            ("127.0.0.1:4040", Some("http://localhost:4040/"), None),
            ("[::1]:4040", Some("http://[::1]:4040/"), None),
            ("192.0.2.7:80", None, Some("https://192.0.2.7:80/")),
            ("[2001:db8::7]:80", None, Some("https://[2001:db8::7]:80/")),
        ];
        for (address, local, remote) in cases {
            let address = address.parse().expect("an address");
            assert_eq!((local_url(address).as_deref(), remote_url(address).as_deref()), (local, remote), "{address}");
        }
        let everywhere = "0.0.0.0:4040".parse().expect("an address");
        assert_eq!(local_url(everywhere).as_deref(), Some("http://localhost:4040/"));
    }
}
