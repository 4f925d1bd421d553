//! The servers that scope talks to: DNS, proxies and PostgreSQL.

pub mod dns_server;
pub mod http_proxy;
pub mod postgres;
pub mod scripted_dns;
pub mod tls;
