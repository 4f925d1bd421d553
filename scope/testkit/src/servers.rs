//! The servers that scope talks to: DNS, proxies, PostgreSQL, an identity provider and webhooks.

pub mod dns_server;
pub mod http_proxy;
pub mod identity_provider;
pub mod nginx;
pub mod postgres;
pub mod scripted_dns;
pub mod tls;
pub mod webhook;
