//! From the signals of the hosts to one problem for each cause.
#![forbid(unsafe_code)]

pub mod recording;
