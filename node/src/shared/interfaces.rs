//! Reads the network interfaces of this host.

use limits::UntrustedAddresses;
use topology::model::fact::InterfaceAddress;

/// Reads the addresses of this host's interfaces, and updates the exceptions that depend on them.
pub(crate) fn read_interfaces(untrusted: &UntrustedAddresses) -> Vec<InterfaceAddress> {
    let interfaces = probe::host::networks();
    untrusted.set_interfaces(
        interfaces.iter().map(|interface| (interface.interface.as_str(), interface.address, interface.prefix)),
    );
    interfaces
}
