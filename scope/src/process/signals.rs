//! The signals that end this program.

use std::future::poll_fn;
use std::mem::MaybeUninit;
use std::ptr::null;
use std::task::Poll;

use anyhow::{Context, Result};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tracing::info;

/// A program that was ended by signal number `n` has the exit code `SIGNAL_BASE + n`, as in a shell.
pub(crate) const SIGNAL_BASE: i32 = 128;

/// Returns a task that cancels `stop` at SIGINT or SIGTERM.
pub(crate) fn stop_on_signal(stop: CancellationToken) -> Result<impl Future<Output = ()>> {
    stop_or_leave_on_signal(stop, CancellationToken::new())
}

/// Like [`stop_on_signal`], but SIGINT first cancels `leave`. It comes from a person, and SIGTERM also from a restart or a reboot.
pub(crate) fn stop_or_leave_on_signal(
    stop: CancellationToken,
    leave: CancellationToken,
) -> Result<impl Future<Output = ()>> {
    let mut interrupt = signal(SignalKind::interrupt()).context("cannot wait for SIGINT")?;
    let mut terminate = signal(SignalKind::terminate()).context("cannot wait for SIGTERM")?;
    Ok(async move {
        let name = tokio::select! {
            _ = interrupt.recv() => {
                leave.cancel();
                "SIGINT"
            }
            _ = terminate.recv() => "SIGTERM",
        };
        info!(signal = name, "ending");
        stop.cancel();
    })
}

/// Waits for a signal that would end this program, so that the caller can clean up first. Returns the exit code.
pub(crate) fn end_signal() -> Result<impl Future<Output = i32>> {
    let numbers = [libc::SIGHUP, libc::SIGINT, libc::SIGQUIT, libc::SIGTERM];
    let signals = numbers.into_iter().filter(|number| !is_ignored(*number));
    let signals = signals.map(|number| Ok((number, wait_for(SignalKind::from_raw(number))?)));
    let mut signals: Vec<(i32, Signal)> = signals.collect::<Result<_>>()?;
    Ok(poll_fn(move |context| {
        let received = |(number, signal): &mut (i32, Signal)| signal.poll_recv(context).is_ready().then_some(*number);
        signals.iter_mut().find_map(received).map_or(Poll::Pending, |number| Poll::Ready(SIGNAL_BASE + number))
    }))
}

/// Whether this program has ignored the signal since its start. `nohup` starts programs in this way, and so do shells
/// for programs in the background of a script.
fn is_ignored(number: i32) -> bool {
    let mut action = MaybeUninit::<libc::sigaction>::zeroed();
    // SAFETY: without a new action, sigaction(2) only writes the current one to `action`. Zeros are a valid value too.
    let action = unsafe {
        libc::sigaction(number, null(), action.as_mut_ptr());
        action.assume_init()
    };
    action.sa_sigaction == libc::SIG_IGN
}

pub(crate) fn wait_for(kind: SignalKind) -> Result<Signal> {
    signal(kind).context("cannot wait for signals")
}
