//! Keeps the C library from loading plugins in a static program.
//!
//! The driver of PostgreSQL looks up its server and the name of the user with the C library. For this, glibc loads the plugins that
//! nsswitch.conf(5) names. They belong to the glibc of the machine, so a static program with another version can crash. Since glibc
//! 2.34, the sources `files` and `dns` are built in and need no plugin. `scripts/dist.sh` checks that the program has them.

/// Makes a static program look up hosts only in `/etc/hosts` and in DNS, and users and ports only in their files. Must be called before
/// threads are started.
pub(crate) fn use_only_built_in_sources() {
    #[cfg(target_env = "gnu")]
    if cfg!(target_feature = "crt-static") {
        use std::ffi::{c_char, c_int};

        // Declared in <nss.h>.
        unsafe extern "C" {
            fn __nss_configure_lookup(database: *const c_char, sources: *const c_char) -> c_int;
        }
        for (database, sources) in [(c"hosts", c"files dns"), (c"services", c"files"), (c"passwd", c"files")] {
            // SAFETY: both strings are static and end with a zero byte, and no other thread runs yet.
            unsafe { __nss_configure_lookup(database.as_ptr(), sources.as_ptr()) };
        }
    }
}
