//! Compiles the BPF programs with clang. If that fails, it writes empty files instead, and the build prints a warning with
//! the reason. At run time, the status of the eBPF source shows the same reason. The variable `CLANG` names another
//! version of clang.

use std::env;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::Command;

const SOURCES: &str = "src/connections/ebpf";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed=CLANG");
    for source in ["tracer.bpf.c", "requests.bpf.c", "kernel.h"] {
        println!("cargo::rerun-if-changed={SOURCES}/{source}");
    }
    let directory = PathBuf::from(env::var("OUT_DIR")?);
    let programs =
        ["tracer", "requests"].map(|name| (format!("{name}.bpf.c"), directory.join(format!("{name}.bpf.o"))));
    if let Err(reason) = programs.iter().try_for_each(|(source, object)| compile(source, object)) {
        programs.iter().try_for_each(|(_, object)| std::fs::write(object, []))?;
        println!("cargo::warning=building without eBPF: {reason}");
        println!("cargo::rustc-env=BPF_PROGRAM_MISSING={reason}");
        // The file `without-clang` does not exist, so cargo runs this script again in each build. This way, the script finds
        // a clang that was installed later.
        println!("cargo::rerun-if-changed={SOURCES}/without-clang");
    }
    Ok(())
}

/// Compiles a program to `object`. An error is one line of text.
fn compile(source: &str, object: &Path) -> Result<(), String> {
    let target = match env::var("CARGO_CFG_TARGET_ENDIAN").as_deref() {
        Ok("big") => "bpfeb",
        _ => "bpfel",
    };
    let name = env::var("CLANG").unwrap_or_else(|_| "clang".to_owned());
    let mut clang = Command::new(&name);
    // `-g` adds the types (BTF) that the loader needs. `-fdebug-compilation-dir=.` keeps the path of the build directory out
    // of the object file.
    // The default instruction set depends on the version of clang. Since version 20, it has atomic operations that need Linux 5.12.
    clang.arg("-mcpu=v2");
    clang.args(["-O2", "-g", "-fdebug-compilation-dir=.", "-Wall", "-Wextra", "-target", target, "-c"]);
    let output = clang.current_dir(SOURCES).args([source, "-o"]).arg(object).output();
    let output = output.map_err(|error| match error.kind() {
        std::io::ErrorKind::NotFound => format!("{name} was not found"),
        _ => format!("{name} could not be started: {error}"),
    })?;
    if output.status.success() {
        return Ok(());
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    Err(format!("{name} failed: {}", errors.lines().next().unwrap_or("it printed no error")))
}
