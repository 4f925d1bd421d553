//! The current states of containers, for the buttons of pages. Each open page asks every three seconds, and everybody who sees the map may
//! ask. So the runtime gets only a few requests at a time, at most one for each container. Each response is used for a second.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use host_controls::{ContainerState, ControlError, HostControls};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// Age up to which a state is used.
const AGE_MAX: Duration = Duration::from_secs(1);

/// Maximum number of requests at the same time. If Docker does not respond for one container, requests for the other containers must not
/// wait.
const REQUESTS_MAX: usize = 8;

/// The states of the last second, by container, with the time of the request.
#[derive(Debug)]
pub(crate) struct ContainerStates {
    known: Mutex<HashMap<String, (Instant, ContainerState)>>,
    /// For each container about which somebody asks: a lock that is held during the request.
    asked: Mutex<HashMap<String, Arc<tokio::sync::Mutex<()>>>>,
    requests: Semaphore,
}

impl Default for ContainerStates {
    fn default() -> Self {
        Self { known: Mutex::default(), asked: Mutex::default(), requests: Semaphore::new(REQUESTS_MAX) }
    }
}

impl ContainerStates {
    /// The state of a container.
    pub(super) async fn get(&self, host: &dyn HostControls, id: &str) -> Result<ContainerState, ControlError> {
        let permit = self.permit(id);
        let _permit = permit.lock().await;
        if let Some(state) = self.known(id) {
            return Ok(state);
        }
        let _request = self.requests.acquire().await.expect("the semaphore is never closed");
        let asked = Instant::now();
        let state = host.container(id).await?;
        self.known.lock().insert(id.to_owned(), (asked, state.clone()));
        Ok(state)
    }

    /// The lock of a container.
    fn permit(&self, id: &str) -> Arc<tokio::sync::Mutex<()>> {
        let mut asked = self.asked.lock();
        asked.retain(|_, permit| Arc::strong_count(permit) > 1);
        asked.entry(id.to_owned()).or_default().clone()
    }

    fn known(&self, id: &str) -> Option<ContainerState> {
        let mut known = self.known.lock();
        known.retain(|_, (asked, _)| asked.elapsed() < AGE_MAX);
        known.get(id).map(|(_, state)| state.clone())
    }

    /// Asks the runtime again next time, because somebody has changed the container.
    pub(super) fn forget(&self, id: &str) {
        self.known.lock().remove(id);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;
    use crate::NoControls;

    #[tokio::test(start_paused = true)]
    async fn a_container_without_a_response_does_not_block_the_others() {
        let states = ContainerStates::default();
        let stuck = states.permit("stuck");
        let _asking = stuck.lock().await;
        let ask = |id| timeout(Duration::from_secs(1), states.get(&NoControls, id));
        assert!(ask("stuck").await.is_err(), "the second query waits for the first one");
        assert!(matches!(ask("web").await, Ok(Err(ControlError::Unavailable(_)))));
        assert_eq!(states.asked.lock().len(), 2);
        states.permit("db");
        assert_eq!(states.asked.lock().len(), 2, "unused locks are removed");
    }
}
