//! Codes that can be exchanged once for a token. Login links contain them, so that a link in a terminal or a browser's history is
//! worthless after its first use. The codes are only in memory. A restart of the peer makes them invalid.

use std::collections::HashMap;
use std::time::Duration;

use access::TokenClaims;
use data_encoding::BASE64URL_NOPAD;
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;

use crate::server::random::random_bytes;

/// Time for which a code can be used.
pub(crate) const CODE_VALID: Duration = Duration::from_secs(24 * 60 * 60);

/// Maximum number of unused codes. Only root of this host can create codes. If there are more, the oldest one becomes invalid.
const CODES_MAX: usize = 256;

/// The unused codes, with their tokens. The keys are hashes, so that the time of a lookup says nothing about the codes.
#[derive(Debug, Default)]
pub(crate) struct OneTimeCodes(Mutex<HashMap<[u8; 32], (TokenClaims, Instant)>>);

impl OneTimeCodes {
    /// A new code for a token.
    pub(crate) fn create(&self, login: TokenClaims) -> String {
        let code = BASE64URL_NOPAD.encode(&random_bytes::<18>());
        let mut codes = self.0.lock();
        codes.retain(|_, (_, created)| created.elapsed() < CODE_VALID);
        if codes.len() >= CODES_MAX {
            let oldest = codes.iter().min_by_key(|(_, (_, created))| *created).map(|(hash, _)| *hash);
            oldest.map(|hash| codes.remove(&hash));
        }
        codes.insert(hash(&code), (login, Instant::now()));
        code
    }

    /// Makes a code invalid and returns its token. `None` if the code is unknown, was used, or is too old.
    pub(crate) fn redeem(&self, code: &str) -> Option<TokenClaims> {
        let (login, created) = self.0.lock().remove(&hash(code))?;
        (created.elapsed() < CODE_VALID).then_some(login)
    }
}

pub(super) fn hash(code: &str) -> [u8; 32] {
    Sha256::digest(code).into()
}

#[cfg(test)]
mod tests {
    use access::{AccessTokenId, Role};
    use jiff::Timestamp;
    use tokio::time::advance;

    use super::*;

    fn login() -> TokenClaims {
        TokenClaims::new(AccessTokenId(1), Role::Exec, Timestamp::MAX)
    }

    #[tokio::test(start_paused = true)]
    async fn a_code_can_be_used_once_within_a_day() {
        let codes = OneTimeCodes::default();
        let [first, second] = [(); 2].map(|()| codes.create(login()));
        assert_eq!(codes.redeem(&first), Some(login()));
        assert_eq!(codes.redeem(&first), None);
        advance(CODE_VALID).await;
        assert_eq!(codes.redeem(&second), None);
        assert_eq!(codes.redeem("unknown"), None);
    }

    #[tokio::test(start_paused = true)]
    async fn too_many_codes_make_the_oldest_one_invalid() {
        let codes = OneTimeCodes::default();
        let first = codes.create(login());
        advance(Duration::from_secs(1)).await;
        let second = codes.create(login());
        advance(Duration::from_secs(1)).await;
        for _ in 0..CODES_MAX - 1 {
            codes.create(login());
        }
        assert_eq!((codes.redeem(&first), codes.redeem(&second)), (None, Some(login())));
    }
}
