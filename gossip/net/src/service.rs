//! The mesh of one tenant of the hosted service.

mod token;
mod url;

pub use libp2p_identity::Keypair;

pub use self::url::{InvalidServiceUrl, ServiceUrl};
pub use token::{InvalidId, ServiceToken, ServiceTokenError, TenantId, TokenId, TokenSecret};
