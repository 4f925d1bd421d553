//! A private network behind a router with NAT. Nobody outside can open a connection to its hosts.
//!
//! ```text
//!   lab0 ── eth0 of the router, lan0 (bridge, 192.168.N.1) ── eth0 of each host (192.168.N.2, …)
//! ```

use std::net::Ipv4Addr;

use super::host::Host;
use super::lab::Lab;

/// The router of a private network. Drop it after its hosts.
pub struct Site {
    router: Host,
    /// The third byte of all addresses.
    network: u8,
    hosts: u8,
}

impl Site {
    /// Starts the router. It lets out only TCP connections to `open_port`.
    #[track_caller]
    pub fn new(lab: &Lab, name: &str, open_port: u16) -> Self {
        let router = lab.host(name);
        let network = router.address().octets()[3];
        ip(&router, "link add lan0 type bridge forward_delay 0");
        ip(&router, &format!("address add 192.168.{network}.1/24 dev lan0"));
        ip(&router, "link set lan0 up");
        router.run("sh", &["-c", "echo 1 >/proc/sys/net/ipv4/ip_forward"]);
        for rule in [
            "-t nat -A POSTROUTING -o eth0 -j MASQUERADE",
            &format!("-A FORWARD -o eth0 -p tcp ! --dport {open_port} -j DROP"),
            "-A FORWARD -o eth0 ! -p tcp -j DROP",
            "-A FORWARD -i eth0 -m conntrack ! --ctstate ESTABLISHED -j DROP",
        ] {
            router.run("iptables", &rule.split(' ').collect::<Vec<_>>());
        }
        Self { router, network, hosts: 0 }
    }

    /// Starts a host in the private network, with the next free address.
    #[track_caller]
    pub fn host(&mut self, name: &str) -> Host {
        self.hosts += 1;
        let address = Ipv4Addr::new(192, 168, self.network, 1 + self.hosts);
        let host = Host::boot(name, address);
        let port = host.port();
        let [outer, inner] = [&self.router, &host].map(|machine| machine.namespaces().init());
        super::lab::ip(&format!("link add {port} netns {outer} type veth peer name eth0 netns {inner}"));
        ip(&self.router, &format!("link set {port} master lan0 up"));
        ip(&host, &format!("address add {address}/24 dev eth0"));
        ip(&host, "link set eth0 up");
        ip(&host, &format!("route add default via 192.168.{}.1", self.network));
        host
    }
}

#[track_caller]
fn ip(host: &Host, arguments: &str) {
    host.run("ip", &arguments.split(' ').collect::<Vec<_>>());
}
