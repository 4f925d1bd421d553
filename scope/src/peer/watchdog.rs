//! Ends a peer that hangs, so that its supervisor starts it again. systemd has its own timer. In a container, the kernel has one.

use std::io;
use std::mem::MaybeUninit;
use std::ptr::null_mut;
use std::time::Duration;

use node::probe::host::is_in_container;
use tokio::sync::watch;
use tracing::warn;

use super::systemd;

/// As `WatchdogSec` of the service. The privileged process replaces a sandboxed process that hangs for a minute, so this leaves time for that.
const HUNG_AFTER: Duration = Duration::from_mins(2);

/// Time between two resets of the timers.
const RESET_EVERY: Duration = Duration::from_secs(5);

/// Resets the timers while the peer makes progress. Returns when the peer has ended.
pub(super) async fn follow(mut progress: watch::Receiver<()>) {
    let timer = is_in_container().then(KillTimer::new).transpose();
    let timer = timer.inspect_err(|error| warn!(%error, "this peer will not end if it hangs")).ok().flatten();
    while progress.changed().await.is_ok() {
        if let Some(timer) = &timer {
            timer.reset();
        }
        // `report_ready` has warned about the same socket.
        let _ = systemd::report_progress();
        tokio::time::sleep(RESET_EVERY).await;
    }
}

/// Sends this process SIGKILL, which needs no thread of it to run (timer_create(2)). The time in which the machine sleeps does not count.
struct KillTimer(libc::timer_t);

// SAFETY: the value is only a number by which the kernel knows the timer.
unsafe impl Send for KillTimer {}

impl KillTimer {
    /// Starts the timer, so that it also ends a peer that hangs during its start.
    fn new() -> io::Result<Self> {
        // SAFETY: zeros are a valid `sigevent`.
        let mut event: libc::sigevent = unsafe { MaybeUninit::zeroed().assume_init() };
        event.sigev_notify = libc::SIGEV_SIGNAL;
        event.sigev_signo = libc::SIGKILL;
        let mut timer = null_mut();
        // SAFETY: both pointers are valid during the call.
        match unsafe { libc::timer_create(libc::CLOCK_MONOTONIC, &raw mut event, &raw mut timer) } {
            0 => Ok(Self(timer)).inspect(Self::reset),
            _ => Err(io::Error::last_os_error()),
        }
    }

    fn reset(&self) {
        // SAFETY: zeros are a valid `itimerspec`, and mean that it does not repeat.
        let mut setting: libc::itimerspec = unsafe { MaybeUninit::zeroed().assume_init() };
        setting.it_value.tv_sec = HUNG_AFTER.as_secs().try_into().expect("two minutes fit");
        // SAFETY: the timer exists, and the pointer is valid during the call.
        unsafe { libc::timer_settime(self.0, 0, &raw const setting, null_mut()) };
    }
}
