//! Connects SQLite to the [`disk`] of the tests. The interface is described at <https://sqlite.org/vfs.html>.
//!
//! SQLite guarantees the safety conditions of all `extern` functions here: each pointer is valid for its length, and each
//! `sqlite3_file` has the size of an [`OpenFile`] and was filled by [`open`].

use std::ffi::{CStr, OsStr, c_char, c_int, c_void};
use std::fs::File;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Once;
use std::{ptr, slice};

use rusqlite::ffi::{self, sqlite3_file, sqlite3_io_methods, sqlite3_vfs};

use crate::disk::{self, Failure};

#[repr(C)]
struct OpenFile {
    base: sqlite3_file,
    path: PathBuf,
    file: File,
}

static METHODS: sqlite3_io_methods = sqlite3_io_methods {
    iVersion: 1,
    xClose: Some(close),
    xRead: Some(read),
    xWrite: Some(write),
    xTruncate: Some(truncate),
    xSync: Some(sync),
    xFileSize: Some(size),
    xLock: Some(lock),
    xUnlock: Some(lock),
    xCheckReservedLock: Some(check_lock),
    xFileControl: Some(control),
    xSectorSize: Some(sector_size),
    xDeviceCharacteristics: Some(characteristics),
    xShmMap: None,
    xShmLock: None,
    xShmBarrier: None,
    xShmUnmap: None,
    xFetch: None,
    xUnfetch: None,
};

/// Makes this VFS the default one of the process. It takes paths, time and randomness from the usual one.
pub(crate) fn install() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        // SAFETY: SQLite always has a default VFS.
        let usual = unsafe { *ffi::sqlite3_vfs_find(ptr::null()) };
        let vfs = sqlite3_vfs {
            szOsFile: size_of::<OpenFile>() as c_int,
            pNext: ptr::null_mut(),
            zName: c"faulty".as_ptr(),
            xOpen: Some(open),
            xDelete: Some(delete),
            ..usual
        };
        // SAFETY: the VFS is never freed.
        assert_eq!(unsafe { ffi::sqlite3_vfs_register(Box::leak(Box::new(vfs)), 1) }, ffi::SQLITE_OK);
    });
}

/// `error` is the code for an error of this operation.
fn code(result: Result<(), Failure>, error: c_int) -> c_int {
    match result {
        Ok(()) => ffi::SQLITE_OK,
        Err(Failure::Io) => error,
        Err(Failure::Full) => ffi::SQLITE_FULL,
    }
}

unsafe fn path<'a>(name: *const c_char) -> &'a Path {
    assert!(!name.is_null(), "the stores use no temporary files");
    // SAFETY: see the top of this file.
    Path::new(OsStr::from_bytes(unsafe { CStr::from_ptr(name) }.to_bytes()))
}

unsafe fn opened<'a>(file: *mut sqlite3_file) -> &'a OpenFile {
    // SAFETY: see the top of this file.
    unsafe { &*file.cast() }
}

unsafe extern "C" fn open(
    _: *mut sqlite3_vfs,
    name: *const c_char,
    place: *mut sqlite3_file,
    flags: c_int,
    used_flags: *mut c_int,
) -> c_int {
    // SAFETY: see the top of this file. Without methods, SQLite does not close the file.
    unsafe {
        (*place).pMethods = ptr::null();
        let path = path(name).to_owned();
        let create = flags & ffi::SQLITE_OPEN_CREATE != 0;
        let file =
            disk::access().ok().and_then(|()| File::options().read(true).write(true).create(create).open(&path).ok());
        let Some(file) = file else { return ffi::SQLITE_CANTOPEN };
        place.cast::<OpenFile>().write(OpenFile { base: sqlite3_file { pMethods: &METHODS }, path, file });
        if let Some(used_flags) = used_flags.as_mut() {
            *used_flags = flags;
        }
    }
    ffi::SQLITE_OK
}

unsafe extern "C" fn delete(_: *mut sqlite3_vfs, name: *const c_char, _: c_int) -> c_int {
    // SAFETY: see the top of this file.
    code(disk::delete(unsafe { path(name) }), ffi::SQLITE_IOERR_DELETE)
}

unsafe extern "C" fn close(file: *mut sqlite3_file) -> c_int {
    // SAFETY: see the top of this file. SQLite closes a file only once.
    unsafe { file.cast::<OpenFile>().drop_in_place() };
    ffi::SQLITE_OK
}

unsafe extern "C" fn read(file: *mut sqlite3_file, buffer: *mut c_void, length: c_int, offset: i64) -> c_int {
    if disk::access().is_err() {
        return ffi::SQLITE_IOERR_READ;
    }
    // SAFETY: see the top of this file. The buffer is filled with zeros first.
    let (open, buffer) = unsafe {
        buffer.cast::<u8>().write_bytes(0, length as usize);
        (opened(file), slice::from_raw_parts_mut(buffer.cast(), length as usize))
    };
    let count = open.file.read_at(buffer, offset as u64).expect("the real disk works");
    if count < buffer.len() { ffi::SQLITE_IOERR_SHORT_READ } else { ffi::SQLITE_OK }
}

unsafe extern "C" fn write(file: *mut sqlite3_file, bytes: *const c_void, length: c_int, offset: i64) -> c_int {
    // SAFETY: see the top of this file.
    let (open, bytes) = unsafe { (opened(file), slice::from_raw_parts(bytes.cast(), length as usize)) };
    code(disk::write(&open.path, &open.file, offset as usize, bytes), ffi::SQLITE_IOERR_WRITE)
}

unsafe extern "C" fn truncate(file: *mut sqlite3_file, length: i64) -> c_int {
    // SAFETY: see the top of this file.
    let open = unsafe { opened(file) };
    code(disk::truncate(&open.path, &open.file, length as usize), ffi::SQLITE_IOERR_TRUNCATE)
}

unsafe extern "C" fn sync(file: *mut sqlite3_file, _: c_int) -> c_int {
    // SAFETY: see the top of this file.
    code(disk::sync(&unsafe { opened(file) }.path), ffi::SQLITE_IOERR_FSYNC)
}

unsafe extern "C" fn size(file: *mut sqlite3_file, size: *mut i64) -> c_int {
    // SAFETY: see the top of this file.
    unsafe { size.write(opened(file).file.metadata().expect("the file is open").len() as i64) };
    code(disk::access(), ffi::SQLITE_IOERR_FSTAT)
}

/// Each file has only one connection at a time, so no lock is needed.
extern "C" fn lock(_: *mut sqlite3_file, _: c_int) -> c_int {
    ffi::SQLITE_OK
}

unsafe extern "C" fn check_lock(_: *mut sqlite3_file, is_locked: *mut c_int) -> c_int {
    // SAFETY: see the top of this file.
    unsafe { is_locked.write(0) };
    ffi::SQLITE_OK
}

extern "C" fn control(_: *mut sqlite3_file, _: c_int, _: *mut c_void) -> c_int {
    ffi::SQLITE_NOTFOUND
}

extern "C" fn sector_size(_: *mut sqlite3_file) -> c_int {
    4096
}

/// The same as in the usual VFS.
extern "C" fn characteristics(_: *mut sqlite3_file) -> c_int {
    ffi::SQLITE_IOCAP_POWERSAFE_OVERWRITE
}
