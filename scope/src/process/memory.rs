//! Settings of the memory allocator. By default, glibc keeps much memory that the program has freed: each thread gets its
//! own memory pool (arena), and free memory between used blocks is not returned (mallopt(3), malloc_trim(3)).

use std::time::Duration;

use tokio::task::spawn_blocking;
use tokio::time::sleep;

/// Maximum number of arenas. The threads that work most, the hub and the probes, seldom allocate at the same time.
#[cfg(target_env = "gnu")]
const ARENAS_MAX: i32 = 2;

/// Minimum size of a block that is returned to the kernel as soon as it is freed, in bytes. This is glibc's initial value.
/// Without the setting, glibc raises the value up to 32 MB.
#[cfg(target_env = "gnu")]
const LARGE_BYTES: i32 = 128 * 1024;

/// Interval at which freed memory is returned to the kernel. Each time takes a few milliseconds.
const RETURN_EVERY: Duration = Duration::from_secs(20);

/// Limits the memory that the allocator keeps. Must be called before threads are started.
pub(crate) fn configure() {
    #[cfg(target_env = "gnu")]
    for (setting, value) in
        [(libc::M_ARENA_MAX, ARENAS_MAX), (libc::M_MMAP_THRESHOLD, LARGE_BYTES), (libc::M_TRIM_THRESHOLD, LARGE_BYTES)]
    {
        // SAFETY: mallopt takes plain numbers, and no other thread runs yet. If it fails, the default stays.
        unsafe { libc::mallopt(setting, value) };
    }
}

/// Returns freed memory to the kernel, again and again.
pub(crate) async fn return_freed() {
    loop {
        sleep(RETURN_EVERY).await;
        // The task cannot panic.
        drop(spawn_blocking(trim).await);
    }
}

fn trim() {
    #[cfg(target_env = "gnu")]
    // SAFETY: malloc_trim takes no pointer, may be called from any thread, and moves nothing that is in use.
    unsafe {
        libc::malloc_trim(0);
    }
}
