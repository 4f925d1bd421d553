//! The table of relations.

mod containers;
mod faults;
mod floods;
mod peer;
mod ports;
mod questions;
