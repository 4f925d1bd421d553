//! Embeds the page: generates the list of files in `web/dist` that `src/page.rs` includes.
//!
//! The Makefile builds the page first. If it is missing, a release build runs npm, so that `cargo install` gives a complete program. Other
//! builds embed a notice instead, so that the tests need only Rust.

use std::error::Error;
use std::fmt::Write as _;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;

const DIST: &str = "web/dist";
const UNBUILT: &str = "src/unbuilt.html";

fn main() -> Result<(), Box<dyn Error>> {
    let root = PathBuf::from(std::env::var("CARGO_MANIFEST_DIR")?);
    let dist = root.join(DIST);
    println!("cargo:rerun-if-changed=build.rs");
    println!("cargo:rerun-if-changed={DIST}");
    println!("cargo:rerun-if-changed={UNBUILT}");
    if std::env::var("PROFILE")? == "release"
        && !dist.join("index.html").is_file()
        && let Err(reason) = build_page(&root.join("web"))
    {
        println!(
            "cargo::error=cannot build the web page: {reason}. It needs Node.js and npm. `make page` checks their versions and builds it"
        );
        return Ok(());
    }
    let mut files = Vec::new();
    if dist.join("index.html").is_file() {
        walk(&dist, &dist, &mut files)?;
        files.sort();
    } else {
        println!("cargo:warning={DIST}/index.html is missing: the page is not embedded (run `make page`)");
        files.push(("index.html".to_owned(), root.join(UNBUILT)));
    }
    let target = PathBuf::from(std::env::var("OUT_DIR")?).join("assets.rs");
    fs::write(target, list(&root, &files)?)?;
    Ok(())
}

/// An error is one line for people.
fn build_page(web: &Path) -> Result<(), String> {
    for command in ["ci --include=dev --no-audit --no-fund", "run build"] {
        let status = Command::new("npm").args(command.split(' ')).current_dir(web).stdout(std::io::stderr()).status();
        if !status.map_err(|error| format!("cannot start npm: {error}"))?.success() {
            return Err(format!("`npm {command}` has failed in {}", web.display()));
        }
    }
    Ok(())
}

/// Adds all files below `dir`, each with its URL path.
fn walk(dist: &Path, dir: &Path, files: &mut Vec<(String, PathBuf)>) -> Result<(), Box<dyn Error>> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            walk(dist, &path, files)?;
        } else {
            let name = path.strip_prefix(dist)?.to_str().ok_or("a file name is not UTF-8")?;
            files.push((name.replace('\\', "/"), path));
        }
    }
    Ok(())
}

fn list(root: &Path, files: &[(String, PathBuf)]) -> Result<String, Box<dyn Error>> {
    let mut code = "static ASSETS: &[Asset] = &[\n".to_owned();
    for (name, path) in files {
        let mut hasher = DefaultHasher::new();
        fs::read(path)?.hash(&mut hasher);
        let etag = format!("W/\"{:016x}\"", hasher.finish());
        let media_type = media_type(name);
        // An absolute path in the generated code would make the program depend on the directory of the build.
        let path = format!(r#"concat!(env!("CARGO_MANIFEST_DIR"), "/", {:?})"#, path.strip_prefix(root)?);
        writeln!(
            code,
            "    Asset {{ path: {name:?}, media_type: {media_type:?}, etag: {etag:?}, bytes: include_bytes!({path}) }},"
        )?;
    }
    code.push_str("];\n");
    Ok(code)
}

fn media_type(name: &str) -> &'static str {
    match name.rsplit('.').next().unwrap_or_default() {
        "html" => "text/html; charset=utf-8",
        "js" | "mjs" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "json" | "map" => "application/json",
        "webmanifest" => "application/manifest+json",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "ico" => "image/x-icon",
        "woff2" => "font/woff2",
        "wasm" => "application/wasm",
        "txt" => "text/plain; charset=utf-8",
        _ => "application/octet-stream",
    }
}
