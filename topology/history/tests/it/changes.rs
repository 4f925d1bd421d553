//! The store of changes.

mod connections;
mod containers;
mod evidence;
mod faults;
mod floods;
mod peer;
mod ports;
