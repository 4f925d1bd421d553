//! Shared code for loading the BPF programs.

use std::error::Error;

use aya::maps::{Map, MapError};
use aya::{Btf, Ebpf, EbpfLoader, VerifierLogLevel};
use parking_lot::Mutex;

use super::LoadError;

/// Creates the maps of an object with these constants, and lets `start` load and attach its programs. This takes tens of milliseconds.
pub(super) fn load<T>(
    object: &[u8],
    constants: &[(&str, u32)],
    start: impl FnOnce(Ebpf, &Btf) -> Result<T, Failure>,
) -> Result<T, LoadError> {
    one_at_a_time(|| {
        let mut loader = new_loader();
        let btf = Btf::from_sys_fs().map_err(|error| LoadError::without_btf(&error))?;
        loader.btf(&btf);
        for (name, value) in constants {
            loader.override_global(name, value, true);
        }
        let started = loader.load(object).map_err(Failure::from).and_then(|programs| start(programs, &btf));
        started.map_err(|failure| LoadError::of(&*failure))
    })
}

/// Like [`load`], for an object that reads no struct of the kernel.
pub(super) fn load_without_btf<T>(
    object: &[u8],
    start: impl FnOnce(Ebpf) -> Result<T, Failure>,
) -> Result<T, LoadError> {
    one_at_a_time(|| {
        let started = new_loader().load(object).map_err(Failure::from).and_then(start);
        started.map_err(|failure| LoadError::of(&*failure))
    })
}

/// Two loads at a time would double the peak of the memory.
fn one_at_a_time<T>(load: impl FnOnce() -> Result<T, LoadError>) -> Result<T, LoadError> {
    static LOADING: Mutex<()> = Mutex::new(());
    if let Some(reason) = super::missing_because() {
        return Err(LoadError::NotBuilt(reason));
    }
    let _only_one = LOADING.lock();
    let loaded = load();
    return_freed_memory();
    loaded
}

fn new_loader<'a>() -> EbpfLoader<'a> {
    let mut loader = EbpfLoader::new();
    // With this level, the log has only the reason of a rejection. A trace of all instructions can exceed the size of the log, and
    // older kernels then omit the reason.
    loader.verifier_log_level(VerifierLogLevel::STATS);
    loader
}

/// Returns freed memory to the kernel. Parsing the kernel's types takes 22 MB. Without this call, the allocator would keep
/// most of it.
fn return_freed_memory() {
    #[cfg(target_env = "gnu")]
    // SAFETY: `malloc_trim` takes no pointer, may be called from any thread, and moves nothing that is in use.
    unsafe {
        nix::libc::malloc_trim(0);
    }
}

pub(super) type Failure = Box<dyn Error + Send + Sync>;

pub(super) fn take<M: TryFrom<Map, Error = MapError>>(program: &mut Ebpf, name: &str) -> Result<M, Failure> {
    let map = program.take_map(name).ok_or_else(|| format!("the object has no map {name}"))?;
    Ok(map.try_into()?)
}
