//! Serves the page for a file of `scope export`. This needs no peer: nothing is observed, and nothing is written.

use std::io;
use std::path::Path;
use std::sync::Arc;

use access::{Role, TokenKey, TokenVerifier};
use history::database::DatabaseError;
use history::recording::{ImportError, Recording, Replay};
use prometheus_client::registry::Registry;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use topology::{Cluster, Timestamp};

/// An opened file.
#[derive(Debug)]
pub struct ExportedHistory {
    /// The first moment in the file.
    pub from: Timestamp,
    /// The last one.
    pub to: Timestamp,
    /// The cluster at the last moment.
    pub cluster: Cluster,
    recording: Arc<Recording>,
}

/// Why a file cannot be shown.
#[derive(Debug, thiserror::Error)]
pub enum ExportedHistoryError {
    /// It cannot be opened, or `scope export` has not written it.
    #[error(transparent)]
    Open(#[from] ImportError),
    /// Its rows cannot be read.
    #[error(transparent)]
    Read(#[from] DatabaseError),
    /// It has no rows.
    #[error("the file contains no history")]
    Empty,
}

impl ExportedHistory {
    /// Opens a file, and reads its last moment.
    pub fn open(path: &Path) -> Result<Self, ExportedHistoryError> {
        let recording = Arc::new(Recording::open_export(path)?);
        let status = recording.status();
        let (from, to) = status.from.zip(status.to).ok_or(ExportedHistoryError::Empty)?;
        let cluster = Replay::new(recording.clone()).go_to(to)?.cluster;
        Ok(Self { from, to, cluster, recording })
    }

    /// Serves the page until `stop` is cancelled. The map needs a token that `key` has signed.
    ///
    /// # Errors
    /// If the listener has no local address.
    pub async fn serve(
        self,
        listener: TcpListener,
        key: TokenKey,
        version: &'static str,
        stop: CancellationToken,
    ) -> io::Result<()> {
        let own = self.recording.own();
        let hostname = self.cluster.host(own).map_or(own.as_str(), |host| host.graph.name()).to_owned();
        let about = ui::PeerAbout { id: own.to_string(), hostname, version };
        let verifier = TokenVerifier::new(&key, None, Vec::new()).expect("no operator key can be invalid");
        let controls = ui::Controls {
            host: Arc::new(ui::NoControls),
            peers: Arc::new(ui::NoControls),
            verifier: Arc::new(verifier),
            key,
            limit: Role::View,
            view_without_login: false,
            single_sign_on: None,
            operator: None,
            settings: ui::SharedSettings::default(),
            revoked: ui::RevokedTokens::default(),
            known: ui::KnownTokens::default(),
            audit: None,
        };
        // The server takes a closed channel as the end of the peer.
        let cluster = watch::Sender::new(self.cluster);
        let peers = watch::Sender::default();
        let history = ui::History { recording: Some(self.recording), is_file: true, ..ui::History::default() };
        let app =
            ui::App::new(about, cluster.subscribe(), peers.subscribe(), Registry::default(), ui::Access::default());
        ui::serve(listener, app.with_controls(controls).with_history(history), stop).await
    }
}
