//! Compiles the BPF programs with clang. If that fails, it writes empty files instead, and the build prints a warning with
//! the reason. At run time, the status of the eBPF source shows the same reason. The variable `CLANG` names another
//! version of clang.
//!
//! It also translates the declarations that the programs share with Rust. bindgen would need libclang also for a build without eBPF.

use std::env;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::Command;

const SOURCES: &str = "bpf";

/// The name of each object, its source, and the macros that are defined for it.
const OBJECTS: [(&str, &str, &[&str]); 4] = [
    ("tracer", "tracer.bpf.c", &[]),
    ("names", "names.bpf.c", &[]),
    ("requests", "requests.bpf.c", &[]),
    ("basic-requests", "requests.bpf.c", &["-DBASIC"]),
];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed=CLANG");
    println!("cargo::rerun-if-changed={SOURCES}");
    let directory = PathBuf::from(env::var("OUT_DIR")?);
    let shared = std::fs::read_to_string(format!("{SOURCES}/requests/shared.h"))?;
    std::fs::write(directory.join("shared.rs"), String::from_iter(shared.lines().filter_map(translate)))?;
    let path = |name: &str| directory.join(format!("{name}.bpf.o"));
    if let Err(reason) = OBJECTS.iter().try_for_each(|(name, source, macros)| compile(source, macros, &path(name))) {
        OBJECTS.iter().try_for_each(|(name, ..)| std::fs::write(path(name), []))?;
        println!("cargo::warning=building without eBPF: {reason}");
        println!("cargo::rustc-env=BPF_PROGRAM_MISSING={reason}");
        // The file `without-clang` does not exist, so cargo runs this script again in each build. This way, the script finds
        // a clang that was installed later.
        println!("cargo::rerun-if-changed={SOURCES}/without-clang");
    }
    Ok(())
}

/// One line of `shared.h` in Rust. Names stay as they are, and all constants are a `usize`.
fn translate(line: &str) -> Option<String> {
    let code = line.split("/*").next().unwrap_or_default();
    let words = Vec::from_iter(code.split([' ', '\t', ';', ',', '[', ']']).filter(|word| !word.is_empty()));
    let is_type = |word: &str| ["u8", "u16", "u32", "u64"].contains(&word);
    Some(match words[..] {
        ["#define", name, value] | [name, "=", value] => format!("pub(super) const {name}: usize = {value};\n"),
        ["struct", name, "{"] => format!("shared_struct! {{ {name}\n"),
        ["struct", kind, name] => format!("{name}: {kind},\n"),
        [kind, name] if is_type(kind) => format!("{name}: {kind},\n"),
        [kind, name, length] if is_type(kind) => format!("{name}: [{kind}; {length}],\n"),
        ["enum", _, "{"] => "shared_enum! {\n".to_owned(),
        ["}"] => "}\n".to_owned(),
        _ => return None,
    })
}

/// Compiles a program to `object`. An error is one line of text.
fn compile(source: &str, macros: &[&str], object: &Path) -> Result<(), String> {
    let target = match env::var("CARGO_CFG_TARGET_ENDIAN").as_deref() {
        Ok("big") => "bpfeb",
        _ => "bpfel",
    };
    let name = env::var("CLANG").unwrap_or_else(|_| "clang".to_owned());
    let mut clang = Command::new(&name);
    // `-g` adds the types (BTF) that the loader needs. `-fdebug-compilation-dir=.` keeps the path of the build directory out
    // of the object file.
    // The default instruction set depends on the version of clang. Since version 20, it has atomic operations that need Linux 5.12.
    clang.arg("-mcpu=v2").args(macros);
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
