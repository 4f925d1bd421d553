//! Stops a release build early if it cannot build the web page. The check is in `build.rs`, and this library is empty.
//!
//! Cargo begins with the crates on which most others depend, so it runs the build script of `ui` almost last. That is why `topology`
//! depends on this crate.
