//! Random numbers for codes, keys and the IDs of tokens.

use rand::TryRng as _;
use rand::rngs::SysRng;

/// Random bytes that nobody can guess.
pub(crate) fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    // Linux always has random numbers once it has started its first programs (getrandom(2)).
    SysRng.try_fill_bytes(&mut bytes).expect("the system has random numbers");
    bytes
}
