//! Numbers for requests that are signed with the operator key. This host accepts each number once, so that nobody can send a signed
//! request again.
//!
//! A number contains the time of its creation and a check value that only this host can compute. So the host stores only the numbers
//! that were used. Clients cannot fill its memory by asking for many numbers.

use std::collections::HashMap;
use std::time::Duration;

use data_encoding::BASE64URL_NOPAD;
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;

use crate::server::random::random_bytes;

/// Time for which a number can be used. Clients send the signed request immediately after they get the number.
const NONCE_VALID: Duration = Duration::from_secs(60);

/// Maximum number of used numbers to store. Each one belongs to a request that was signed with a valid key. Fast scripts send a few
/// requests per second.
const USED_MAX: usize = 16_384;

/// Length of the creation time and of the random part, in bytes.
const PART: usize = 8;

/// Length of the check value in bytes.
const CHECK: usize = 16;

/// Creates and accepts the numbers.
#[derive(Debug)]
pub(crate) struct Nonces {
    secret: [u8; 32],
    started: Instant,
    /// The used numbers, with the time of their use.
    used: Mutex<HashMap<String, Instant>>,
}

impl Default for Nonces {
    fn default() -> Self {
        Self { secret: random_bytes(), started: Instant::now(), used: Mutex::default() }
    }
}

impl Nonces {
    /// A new number.
    pub(crate) fn create(&self) -> String {
        let mut bytes = [self.age_ms().to_be_bytes(), random_bytes()].concat();
        bytes.extend(self.check(&bytes));
        BASE64URL_NOPAD.encode(&bytes)
    }

    /// Accepts a number. `false` if it does not come from this host, is too old, or was used before.
    pub(crate) fn spend(&self, nonce: &str) -> bool {
        if !self.is_fresh(nonce) {
            return false;
        }
        let mut used = self.used.lock();
        if used.len() >= USED_MAX {
            used.retain(|_, at| at.elapsed() < NONCE_VALID);
        }
        used.len() < USED_MAX && used.insert(nonce.to_owned(), Instant::now()).is_none()
    }

    fn is_fresh(&self, nonce: &str) -> bool {
        let Ok(bytes) = BASE64URL_NOPAD.decode(nonce.as_bytes()) else { return false };
        let Some((content, check)) = bytes.split_at_checked(2 * PART) else { return false };
        let Some(created) = content.first_chunk::<PART>() else { return false };
        let age = self.age_ms().checked_sub(u64::from_be_bytes(*created));
        check == self.check(content) && age.is_some_and(|age| Duration::from_millis(age) < NONCE_VALID)
    }

    /// Milliseconds since the start of this peer.
    fn age_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// The check value. The secret and the content have fixed lengths, and the hash is shortened. This prevents length extension
    /// attacks.
    fn check(&self, content: &[u8]) -> [u8; CHECK] {
        let hash: [u8; 32] = Sha256::new().chain_update(self.secret).chain_update(content).finalize().into();
        *hash.first_chunk().expect("the hash is longer")
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_number_is_accepted_once_and_only_in_time() {
        let nonces = Nonces::default();
        let [first, second, third] = [(); 3].map(|()| nonces.create());
        assert!(nonces.spend(&first));
        assert!(!nonces.spend(&first), "used");
        advance(NONCE_VALID - Duration::from_secs(1)).await;
        assert!(nonces.spend(&second));
        assert!(!nonces.spend(&second), "used");
        advance(Duration::from_secs(1)).await;
        assert!(!nonces.spend(&third), "too old");
        assert!(!nonces.spend(&Nonces::default().create()), "of another host");
        for bad in ["", "x", "AAAA", &first[1..]] {
            assert!(!nonces.spend(bad), "{bad:?}");
        }
    }
}
