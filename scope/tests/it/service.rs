//! Tests `scope serve` with synthetic hosts.

mod isolation;
mod limits;
mod tokens;
