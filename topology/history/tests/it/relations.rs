//! The table of relations.

mod containers;
mod evidence;
mod faults;
mod floods;
mod peer;
mod pending;
mod ports;
mod queries;
