//! Checks that `ui/build.rs` will find either the page or npm.

use std::path::Path;
use std::process::Command;

const PAGE: &str = "../../ui/web/dist/index.html";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let needs_npm = std::env::var("PROFILE").is_ok_and(|profile| profile == "release") && !Path::new(PAGE).is_file();
    if needs_npm && !Command::new("npm").arg("--version").output().is_ok_and(|output| output.status.success()) {
        println!(
            "cargo::error=npm is missing, so the web page cannot be built. Install Node.js with npm, and run this again"
        );
    }
}
