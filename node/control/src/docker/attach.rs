//! Connects to the main process of a container.

use std::time::Duration;

use bollard::query_parameters::ResizeContainerTTYOptions;
use host_controls::{ContainerPhase, ControlError, ControlFuture, HostAccess, Terminal, TerminalSession, TerminalSize};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use topology::ContainerId;

use super::client::{DockerClient, DockerRequest, RESPONSE_TIMEOUT};
use super::terminal::{DETACH_KEYS, connect};
use crate::sessions::TerminalSessions;

/// After the end of the output, Docker reports the end of the container within this time.
const END_TIMEOUT: Duration = Duration::from_secs(2);

/// Pause between two checks whether the container has ended.
const END_PAUSE: Duration = Duration::from_millis(50);

pub(super) async fn start(
    client: DockerClient,
    sessions: &TerminalSessions,
    id: ContainerId,
    size: TerminalSize,
    host_access: HostAccess,
) -> Result<Terminal, ControlError> {
    let slot = sessions.admit()?;
    let container = client.container(&id).await?;
    if container.phase() != ContainerPhase::Running {
        return Err(ControlError::NotPossible("this container does not run".to_owned()));
    }
    container.reach(sessions.processes()).check(sessions, host_access).await?;
    let tty = container.has_terminal();
    let keys = DETACH_KEYS.replace('^', "%5E").replace(',', "%2C");
    let path = format!("/containers/{id}/attach?stream=1&stdin=1&stdout=1&stderr=1&detachKeys={keys}");
    let connection = client.upgrade(DockerRequest::post(path)).await?;
    let is_closed = CancellationToken::new();
    let (input, output) = connect(connection, tty, is_closed.clone());
    let mut session = AttachedSession { client, id, tty, is_closed, _slot: slot };
    // Programs draw their screen again only if its size changes. So this first sets another size.
    for rows in [size.rows.saturating_add(1), size.rows] {
        // This fails if the container has just ended. Its output and exit code are still there.
        if let Err(error) = session.resize(TerminalSize { rows, ..size }).await {
            tracing::debug!(%error, "a terminal has no size");
        }
    }
    Ok(Terminal { input, output, session: Box::new(session) })
}

/// Controls the terminal of a container. Dropping it does not end the container.
struct AttachedSession {
    client: DockerClient,
    id: ContainerId,
    tty: bool,
    /// Cancelled when the output has ended.
    is_closed: CancellationToken,
    _slot: OwnedSemaphorePermit,
}

impl TerminalSession for AttachedSession {
    fn resize(&mut self, TerminalSize { columns, rows }: TerminalSize) -> ControlFuture<'_, ()> {
        Box::pin(async move {
            if !self.tty {
                return Ok(());
            }
            let size = ResizeContainerTTYOptions { h: rows.into(), w: columns.into() };
            self.client.call(RESPONSE_TIMEOUT, self.client.bollard().resize_container_tty(self.id.as_str(), size)).await
        })
    }

    /// `None` if only the connection has ended, and the container still runs.
    fn exit_code(&mut self) -> ControlFuture<'_, Option<i32>> {
        Box::pin(async move {
            self.is_closed.cancelled().await;
            let deadline = Instant::now() + END_TIMEOUT;
            loop {
                match self.client.container(&self.id).await {
                    Ok(container) if container.state.pid == 0 => return Ok(container.state.exit_code),
                    Ok(_) if Instant::now() < deadline => sleep(END_PAUSE).await,
                    Ok(_) | Err(ControlError::NotFound(_)) => return Ok(None),
                    Err(error) => return Err(error),
                }
            }
        })
    }
}
