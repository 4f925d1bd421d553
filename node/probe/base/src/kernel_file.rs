//! Reads the text files of `/proc` with few system calls. `std::fs::read_to_string` asks for the size of a file, which is 0
//! here, and then starts with reads of 32 bytes. So it needs up to eleven system calls instead of four.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Size of the first read. Most files are shorter.
const FIRST_READ_BYTES: usize = 8 * 1024;

/// Maximum number of bytes that are read. `/proc/stat` of a thousand CPUs has a tenth of this size.
const BYTES_MAX: u64 = 1024 * 1024;

/// Returns the text of a file that the kernel generates.
pub fn read(path: &Path) -> io::Result<String> {
    let mut text = String::with_capacity(FIRST_READ_BYTES);
    File::open(path)?.take(BYTES_MAX).read_to_string(&mut text)?;
    Ok(text)
}
