//! The scenario matrix: tests every kind of connection with every combination of sources.
//!
//! A row is a scenario. It consists of hosts, containers and connections, and of the edges that the map must show in each
//! mode. A mode is a combination of sources. Each test checks that the map shows exactly these edges. The table in
//! `docs/reference/connections.md` is generated from the same rows (`table.rs`).
//!
//! Numbers at the end of test names are those of the corresponding integration tests of Weave Scope.
//!
//! IPVS, the kernel's load balancer, has no row, because the kernels on which these tests run do not support it.

mod check;
mod mode;
mod row;
mod rows;
mod short_connections;
mod sources;
mod table;
mod time;
mod world;

use testkit::lab;

use mode::Mode;
use row::Row;
use rows::{between_hosts, one_host, outside_cluster, published, udp};

/// Defines two tests for each row, and `ROWS`, the list of all rows in the order of the table.
macro_rules! rows {
    ($($name:ident: $row:path,)+) => {
        $(
            #[test]
            fn $name() {
                check::check(&lab!(), &$row, &[Mode::Full]);
            }
        )+

        /// `make test` runs these tests for one row, `make test-modes` for all.
        mod other_modes {
            use super::*;

            $(
                #[test]
                fn $name() {
                    check::check(&lab!(), &$row, &Mode::ALL[1..]);
                }
            )+
        }

        const ROWS: &[&Row] = &[$(&$row),+];
    };
}

rows! {
    bridge_330: one_host::BRIDGE,
    short_lived_310: one_host::SHORT_LIVED,
    user_network: one_host::USER_NETWORK,
    host_network: one_host::HOST_NETWORK,
    shared_network_namespace_312: one_host::SHARED_NETNS,
    accept_before_the_peer_314: one_host::ACCEPT,
    hand_over: one_host::HAND_OVER,
    main_thread_has_ended: one_host::WITHOUT_MAIN_THREAD,
    ipv6: one_host::V6,
    link_local_ipv6: one_host::LINK_LOCAL,
    loopback_of_the_host: one_host::HOST_LOOPBACK,
    mounted_namespace_without_a_process: one_host::MOUNTED_NETNS,
    namespace_that_only_a_socket_keeps: one_host::NETNS_OF_A_SOCKET,
    host_to_container: one_host::HOST_TO_CONTAINER,
    without_docker: one_host::NO_DOCKER,
    published_port_on_loopback: published::FROM_LOOPBACK,
    published_port_on_the_hosts_address: published::FROM_OWN_ADDRESS,
    published_port_from_another_host: published::FROM_OTHER_HOST,
    published_port_of_a_sidecar: published::SIDECAR,
    balanced_address: published::BALANCED,
    virtual_address: published::VIRTUAL,
    published_port_from_outside: published::FROM_OUTSIDE,
    hairpin_by_proxy: published::HAIRPIN_PROXY,
    hairpin_by_translation: published::HAIRPIN_KERNEL,
    published_port_without_docker: published::NO_DOCKER,
    equal_subnets: between_hosts::EQUAL_SUBNETS,
    masquerade_320: between_hosts::MASQUERADE,
    processes_of_two_hosts_340: between_hosts::PROCESSES,
    processes_of_two_hosts_over_ipv6: between_hosts::V6,
    routed_networks: between_hosts::ROUTED,
    overlay: between_hosts::OVERLAY,
    to_the_internet: outside_cluster::TO_INTERNET,
    machine_without_a_peer: outside_cluster::TO_BYSTANDER,
    connected_udp: udp::CONNECTED,
    unconnected_udp: udp::UNCONNECTED,
    published_udp: udp::PUBLISHED,
}
