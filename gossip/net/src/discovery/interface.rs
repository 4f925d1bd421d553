//! Finds the number of a network interface. A link-local IPv6 address needs this number, its zone (RFC 4007 §11).

use rustix::net::netdevice::{index_to_name, name_to_index};
use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with};

use outbound::dns::LookupError;

/// The number of the interface with this name or number. It changes if the interface is created again.
pub(super) fn number(interface: &str) -> Result<u32, LookupError> {
    let find = || {
        let socket = socket_with(AddressFamily::INET, SocketType::DGRAM, SocketFlags::CLOEXEC, None).ok()?;
        let by_number = || interface.parse().ok().filter(|number| index_to_name(&socket, *number).is_ok());
        name_to_index(&socket, interface).ok().or_else(by_number)
    };
    find().ok_or_else(|| LookupError::NoInterface { interface: interface.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interface_is_found_by_its_name_or_number() {
        for (interface, want) in
            [("lo", Some(1)), ("1", Some(1)), ("0", None), ("4294967295", None), ("missing0", None)]
        {
            assert_eq!(number(interface).ok(), want, "{interface}");
        }
    }
}
