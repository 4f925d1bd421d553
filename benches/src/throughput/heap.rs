//! The allocator of glibc 2.33 or newer: its settings, and its statistics. These include the allocator's own bytes for each block,
//! and they cost no time while a benchmark runs. Other C libraries have neither.

/// Makes the allocator return memory to the kernel as early as a peer does, see `scope/src/process/memory.rs`. This causes page faults.
pub fn configure_allocator() {
    #[cfg(target_env = "gnu")]
    for setting in [libc::M_MMAP_THRESHOLD, libc::M_TRIM_THRESHOLD] {
        // SAFETY: mallopt takes plain numbers. If it fails, the default stays.
        unsafe { libc::mallopt(setting, 128 * 1024) };
    }
}

/// Drops a value, and returns the heap memory per host that this has freed. Other threads must not allocate meanwhile.
pub(super) fn bytes_per_host<T>(value: T, hosts: u32) -> Option<usize> {
    let before = bytes_in_use()?;
    drop(value);
    Some(before.saturating_sub(bytes_in_use()?) / hosts as usize)
}

#[cfg(target_env = "gnu")]
fn bytes_in_use() -> Option<usize> {
    // SAFETY: the function takes no arguments, and returns plain numbers.
    let statistics = unsafe { libc::mallinfo2() };
    Some(statistics.uordblks + statistics.hblkhd)
}

#[cfg(not(target_env = "gnu"))]
fn bytes_in_use() -> Option<usize> {
    None
}
