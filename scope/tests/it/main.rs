//! Tests the `scope` program without a probe, so they need neither root nor Docker.

mod architecture;
mod closed_pipe;
mod command;
mod controls;
mod demo;
mod exec;
mod fake_docker;
mod fake_peer;
mod file_limit;
mod login;
mod newer_versions;
mod older_versions;
mod open;
mod peer_container;
mod release;
mod service;
mod service_host;
mod settings;
mod standard_error;
mod state_dir;
mod tenant;
mod terminal;
