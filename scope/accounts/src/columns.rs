//! Converts between values and the two types of columns, text and 64-bit numbers.

use std::str::FromStr;

use data_encoding::HEXLOWER;
use jiff::Timestamp;
use rand::TryRng as _;
use rand::rngs::SysRng;

use crate::error::{AccountsError, Result};

pub(crate) fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    SysRng.try_fill_bytes(&mut bytes).expect("Linux always provides random bytes");
    bytes
}

pub(crate) fn random_number() -> i64 {
    i64::from_le_bytes(random_bytes())
}

pub(crate) fn from_secret(secret: &[u8; 32]) -> String {
    HEXLOWER.encode(secret)
}

pub(crate) fn to_secret(text: &str) -> Result<[u8; 32]> {
    let bytes = HEXLOWER.decode(text.as_bytes()).ok();
    bytes.and_then(|bytes| bytes.try_into().ok()).ok_or(AccountsError::InvalidValue("secret"))
}

pub(crate) fn to_id<Id: FromStr>(text: &str) -> Result<Id> {
    text.parse().map_err(|_| AccountsError::InvalidValue("ID"))
}

pub(crate) fn now() -> i64 {
    Timestamp::now().as_second()
}

pub(crate) fn to_time(seconds: i64) -> Result<Timestamp> {
    Timestamp::from_second(seconds).map_err(|_| AccountsError::InvalidValue("time"))
}

pub(crate) fn from_limit(limit: usize) -> i64 {
    limit.try_into().unwrap_or(i64::MAX)
}

pub(crate) fn to_limit<Limit: TryFrom<i64>>(number: i64) -> Result<Limit> {
    number.try_into().map_err(|_| AccountsError::InvalidValue("limit"))
}
