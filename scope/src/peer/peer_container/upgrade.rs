//! Replaces the container of an older scope. If the new peer does not work, the old one runs again.
//!
//! Two peers cannot use the same ports and state directory, so the old peer is stopped before the new one starts. Its
//! container stays under the name [`SET_ASIDE`] until the new peer serves the map. scope can be interrupted at any
//! moment. So a container with this name shows that an upgrade was interrupted. The next `scope launch --container`
//! completes or undoes it.

use std::path::Path;

use anyhow::{Result, anyhow, ensure};
use node::state_dir::StateDir;

use super::daemon::{ContainerDaemon, FoundContainer, RuntimeSocket};
use super::image::PeerImage;
use super::readiness::PeerEndpoint;
use super::{NAME, progress};

/// Name of the old container while the new peer starts.
const SET_ASIDE: &str = "weavescope-replaced";

/// The start of a container in place of an older one.
#[derive(Clone, Copy, Debug)]
pub(super) struct ContainerUpgrade<'a> {
    pub(super) daemon: &'a ContainerDaemon,
    pub(super) socket: &'a RuntimeSocket,
    pub(super) state_dir: &'a Path,
    /// Name of the new image.
    pub(super) image: &'a str,
}

impl ContainerUpgrade<'_> {
    /// Completes or undoes an upgrade that was interrupted. Returns the container of the current peer, if there is one.
    /// The new peer responds at `endpoint`.
    ///
    /// A stopped container with the name [`SET_ASIDE`] is kept. Its peer runs again if the next new peer does not work.
    ///
    /// # Errors
    /// If a container with one of the names belongs to another program.
    pub(super) async fn settle(&self, endpoint: &PeerEndpoint) -> Result<Option<FoundContainer>> {
        let current = self.find(NAME).await?;
        let Some(old) = self.set_aside().await? else { return Ok(current) };
        if let Some(new) = current {
            if new.is_running && endpoint.responds().await {
                self.remove(&old, Some(self.image)).await?;
                return Ok(Some(new));
            }
            self.remove(&new, Some(self.image)).await?;
        }
        if !old.is_running {
            return Ok(None);
        }
        self.daemon.rename(&old, NAME).await?;
        Ok(Some(FoundContainer { name: NAME.to_owned(), ..old }))
    }

    /// Renames the container of the old peer to [`SET_ASIDE`], and stops it. If the container does not run, removes it
    /// instead.
    pub(super) async fn make_room(&self, old: &FoundContainer) -> Result<()> {
        if !old.is_running {
            return self.remove(old, Some(self.image)).await;
        }
        progress(&format!("Replacing the container {NAME}, which has the image {}", old.image));
        self.daemon.rename(old, SET_ASIDE).await?;
        self.daemon.stop(old).await
    }

    /// The container of the old peer, if it can run again.
    async fn set_aside(&self) -> Result<Option<FoundContainer>> {
        self.find(SET_ASIDE).await
    }

    /// Removes the old container, because the new peer works.
    pub(super) async fn complete(&self) -> Result<()> {
        match self.set_aside().await? {
            Some(old) => self.remove(&old, Some(self.image)).await,
            None => Ok(()),
        }
    }

    /// Removes the new container, because its runtime would start the peer again and again. Then starts the old container again, if there
    /// is one. Returns `reason`, which says why the new peer does not work.
    pub(super) async fn undo(&self, reason: anyhow::Error) -> anyhow::Error {
        let restored = async {
            let old = self.set_aside().await?;
            // If the new container does not exist yet, the old one can still have its name.
            if let Some(new) = self.find(NAME).await?.filter(|container| container.image == self.image) {
                self.remove(&new, old.as_ref().map(|old| &*old.image)).await?;
            }
            let Some(old) = old else { return Ok(()) };
            progress("The new peer does not work. Starting the old one again");
            // The container gets its usual name only after the old peer has started. If scope is interrupted before that, the name
            // still shows that the upgrade has not ended.
            self.daemon.start_again(&old).await?;
            self.daemon.rename(&old, NAME).await
        };
        match restored.await {
            Ok(()) => reason,
            Err(error) => anyhow!("{reason:#}\nThe earlier state cannot be restored: {error:#}"),
        }
    }

    async fn find(&self, name: &str) -> Result<Option<FoundContainer>> {
        let found = self.daemon.find(name).await?;
        if let Some(found) = &found {
            ensure!(
                PeerImage::is_name(&found.image),
                "the container {name} belongs to another program, with the image {}: remove it with `{} rm --force {name}`",
                found.image,
                self.socket.program()
            );
        }
        Ok(found)
    }

    /// Stops and removes a container. Also removes its image and its secret, unless the image is `needed_image`.
    async fn remove(&self, container: &FoundContainer, needed_image: Option<&str>) -> Result<()> {
        self.daemon.remove(container, needed_image).await?;
        if needed_image != Some(&container.image)
            && let Ok(Some(state_dir)) = StateDir::open(self.state_dir)
        {
            // A user with access to the container runtime may have no permission to change the directory.
            let _ = state_dir.remove(&secret_file(&container.image));
        }
        Ok(())
    }
}

/// Name of the file in the state directory with the secret or token of the command line. The container gets only the path of the file, because
/// everyone who may use the container runtime can read the arguments and variables of a container.
///
/// Each image has its own file, so that an old peer still finds its secret when it runs again.
pub(super) fn secret_file(image: &str) -> String {
    let tag = image.rsplit(':').next().unwrap_or_default();
    format!("container-{tag}.secret")
}
