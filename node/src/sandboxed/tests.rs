//! Test helpers that run a real privileged process. Its sandboxed process is another run of the same test.

mod needs_root;

use std::path::Path;

use access::Role;
use rustix::net::SocketType;
use rustix::net::sockopt::socket_type;

use super::*;
use crate::shared::config::{Config, ControlConfig, Membership};

/// A peer without probes.
pub(crate) fn config(state_dir: &Path, mesh: Membership) -> Config {
    Config {
        state_dir: StateDir::create(state_dir).unwrap(),
        probes: None,
        hostname: None,
        access: ui::Access::default(),
        control: ControlConfig {
            covers_units: false,
            limit: Role::Host,
            view_without_login: false,
            certificate: None,
            single_sign_on: None,
            operator: None,
            secret_files: Vec::new(),
        },
        mesh,
        history: crate::shared::config::HistoryConfig::default(),
        notify: crate::shared::config::NotifyConfig::default(),
        demo: None,
        sandboxed_arguments: [std::thread::current().name().unwrap(), "--exact", "--include-ignored", "--nocapture"]
            .map(str::to_owned)
            .into(),
        supervision: crate::shared::config::Supervision::default(),
    }
}

/// If a privileged process has started this process, runs `sandboxed` in place of the rest of the test.
pub(crate) fn in_sandboxed(sandboxed: impl AsyncFnOnce() + Send + 'static) {
    if socket_type(io::stdin()) == Ok(SocketType::SEQPACKET) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let result = std::thread::spawn(move || runtime.block_on(sandboxed())).join();
        std::process::exit(result.is_err().into());
    }
}
