//! The table of relations.

mod connections;
mod containers;
mod evidence;
mod faults;
mod floods;
mod peer;
mod ports;
