//! Tracks the container actions that are in progress, such as a stop or a restart. Stopping a container can take ten minutes, and each
//! change needs a connection to the runtime. So a container has only one action at a time. `kill` is an exception, because it ends a slow
//! stop.

use std::collections::HashMap;
use std::sync::Arc;

use host_controls::{ContainerChange, ControlError};
use parking_lot::Mutex;

/// Maximum number of changes at the same time.
const CHANGES_MAX: usize = 128;

/// A container, and whether the change is `kill`.
type Key = (String, bool);

/// The names of the changes that have not ended.
#[derive(Debug, Default)]
pub(crate) struct RunningChanges(Mutex<HashMap<Key, &'static str>>);

/// A change that has not ended. Dropping this value ends it.
#[derive(Debug)]
pub(super) struct RunningChange {
    all: Arc<RunningChanges>,
    key: Key,
}

impl RunningChanges {
    /// Begins a change with this name.
    pub(super) fn begin(
        self: &Arc<Self>,
        id: &str,
        name: &'static str,
        change: ContainerChange,
    ) -> Result<RunningChange, ControlError> {
        let key = (id.to_owned(), matches!(change, ContainerChange::Kill(_)));
        let mut running = self.0.lock();
        if let Some(name) = running.get(&key) {
            let reason = format!("the container runtime still works on this: {name}; wait, or kill the container");
            return Err(ControlError::NotPossible(reason));
        }
        if running.len() >= CHANGES_MAX {
            let reason = format!("{CHANGES_MAX} containers are being changed, which is the limit; try again later");
            return Err(ControlError::Unavailable(reason));
        }
        running.insert(key.clone(), name);
        Ok(RunningChange { all: self.clone(), key })
    }
}

impl Drop for RunningChange {
    fn drop(&mut self) {
        self.all.0.lock().remove(&self.key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use host_controls::Signal;

    #[test]
    fn the_number_of_changes_is_limited() {
        let changes = Arc::new(RunningChanges::default());
        let begin = |id: usize| changes.begin(&id.to_string(), "stop", ContainerChange::Stop);
        let running: Vec<_> = (0..CHANGES_MAX).map(|id| begin(id).expect("room")).collect();
        assert!(matches!(begin(CHANGES_MAX), Err(ControlError::Unavailable(_))));
        drop(running);
        assert!(changes.0.lock().is_empty());
    }

    #[test]
    fn a_container_that_does_not_stop_can_be_killed() {
        let changes = Arc::new(RunningChanges::default());
        let _stop = changes.begin("a", "stop", ContainerChange::Stop).expect("the first change");
        assert!(matches!(changes.begin("a", "stop", ContainerChange::Stop), Err(ControlError::NotPossible(_))));
        assert!(matches!(changes.begin("a", "start", ContainerChange::Start), Err(ControlError::NotPossible(_))));
        let kill = ContainerChange::Kill(Signal(9));
        let _kill = changes.begin("a", "kill", kill).expect("another kind of change");
        assert!(changes.begin("a", "kill", kill).is_err());
    }
}
