//! Reads the log of a container from the files that its runtime writes.
//!
//! Kubernetes renames the log file when it is too long, and starts a new one. It compresses all renamed files except the newest. This
//! module reads the current file and the newest renamed file. It does not read the compressed files, which have older lines.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream;
use host_controls::{LogOptions, Output, OutputStream};
use rustix::fs::{Mode, OFlags};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::log_text::CriLogText;

/// Most bytes that are read at once.
const CHUNK_BYTES: usize = 32 * 1024;

/// Wait before the reader checks whether a followed log has new lines.
const POLL_PAUSE: Duration = Duration::from_millis(250);

/// Time in which the runtime writes the last output of a container that has ended.
const LAST_OUTPUT: Duration = Duration::from_secs(1);

/// Maximum number of renamed files that are read. Usually there is only one, because Kubernetes compresses the others.
const RENAMED_MAX: usize = 16;

/// Completes when a container has ended.
pub(super) type ContainerEnd = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Starts to read the log at `path`. If the log is followed, the stream ends after `ended` has completed.
///
/// # Errors
/// If the log cannot be opened.
pub(super) async fn read(path: PathBuf, options: LogOptions, ended: ContainerEnd) -> io::Result<OutputStream> {
    let log = path.clone();
    let files = spawn_blocking(move || open(&log, options.tail)).await.map_err(io::Error::other)??;
    let reader = LogReader {
        path,
        files,
        text: CriLogText::new(options.since, options.timestamps),
        output: VecDeque::new(),
        ended: options.follow.then_some(ended),
    };
    Ok(Box::pin(stream::try_unfold(reader, |mut reader| async move {
        let output = reader.next().await?;
        Ok(output.map(|output| (output, reader)))
    })))
}

struct LogReader {
    path: PathBuf,
    /// The files that are not completely read, oldest first. The runtime still writes to the last one.
    files: VecDeque<LogFile>,
    text: CriLogText,
    output: VecDeque<Output>,
    /// `None` if the reader does not wait for more lines.
    ended: Option<ContainerEnd>,
}

struct LogFile {
    file: Arc<File>,
    /// Number of bytes that are read or skipped.
    offset: u64,
}

impl LogReader {
    async fn next(&mut self) -> io::Result<Option<Output>> {
        loop {
            if let Some(output) = self.output.pop_front() {
                return Ok(Some(output));
            }
            let Some(file) = self.files.front_mut() else { return Ok(None) };
            let bytes = file.read().await?;
            if !bytes.is_empty() {
                self.output.extend(self.text.read(&bytes));
            } else if self.files.len() > 1 {
                self.files.pop_front();
            } else if !self.wait().await? {
                return Ok(None);
            }
        }
    }

    /// Waits until the log may have new lines. Returns false if it has ended.
    async fn wait(&mut self) -> io::Result<bool> {
        let Some(ended) = &mut self.ended else { return Ok(false) };
        let has_ended = tokio::select! {
            () = ended => true,
            () = sleep(POLL_PAUSE) => false,
        };
        if has_ended {
            sleep(LAST_OUTPUT).await;
            self.ended = None;
        }
        let Some(file) = self.files.back_mut() else { return Ok(false) };
        let known = file.file.metadata()?;
        if known.len() < file.offset {
            file.offset = 0; // somebody has emptied the file
        }
        // After Kubernetes has renamed the file, there is no file at this path for a moment.
        if fs::metadata(&self.path).is_ok_and(|current| (current.dev(), current.ino()) != (known.dev(), known.ino())) {
            // The runtime may still write the last lines to the old file.
            sleep(POLL_PAUSE).await;
            self.files.push_back(LogFile { file: Arc::new(open_file(&self.path)?), offset: 0 });
        }
        Ok(true)
    }
}

impl LogFile {
    /// The next bytes. Empty at the end of the file.
    async fn read(&mut self) -> io::Result<Vec<u8>> {
        let file = Arc::clone(&self.file);
        let offset = self.offset;
        let read = spawn_blocking(move || {
            let mut bytes = vec![0; CHUNK_BYTES];
            let length = file.read_at(&mut bytes, offset)?;
            bytes.truncate(length);
            Ok::<_, io::Error>(bytes)
        });
        let bytes = read.await.map_err(io::Error::other)??;
        self.offset += bytes.len() as u64;
        Ok(bytes)
    }
}

/// Opens the log and its renamed files. Skips all but the last `tail` lines. A part of a long line counts as a line.
fn open(path: &Path, tail: Option<u32>) -> io::Result<VecDeque<LogFile>> {
    let mut opened = vec![open_file(path)?];
    let mut renamed = renamed_files(path);
    renamed.sort_unstable();
    // A file that disappears now has just been compressed.
    opened.extend(renamed.iter().rev().take(RENAMED_MAX).filter_map(|path| open_file(path).ok()));
    let mut missing = tail.map(u64::from);
    let mut files: VecDeque<LogFile> = VecDeque::new();
    for file in opened {
        let offset = match &mut missing {
            Some(lines) => skip_lines(&file, lines)?,
            None => 0,
        };
        files.push_front(LogFile { file: Arc::new(file), offset });
        if missing == Some(0) {
            break;
        }
    }
    Ok(files)
}

/// Opens a regular file. Refuses links and FIFOs, because some containers can write to the directory of the logs. A link would show
/// another file of the host to everyone who may read logs. A FIFO would block this peer.
fn open_file(path: &Path) -> io::Result<File> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    if file.metadata()?.is_file() { Ok(file) } else { Err(io::Error::other("it is not a regular file")) }
}

/// Files that Kubernetes has renamed: `0.log.20261201-120000` is an older part of `0.log`.
fn renamed_files(path: &Path) -> Vec<PathBuf> {
    let name = path.file_name().unwrap_or_default().as_encoded_bytes();
    let is_renamed = |path: &PathBuf| {
        let other = path.file_name().unwrap_or_default().as_encoded_bytes();
        let time = other.strip_prefix(name).and_then(|rest| rest.strip_prefix(b"."));
        time.is_some_and(|time| time.len() == 15 && time.iter().all(|byte| byte.is_ascii_digit() || *byte == b'-'))
    };
    let files = path.parent().and_then(|directory| fs::read_dir(directory).ok()).into_iter().flatten().flatten();
    files.map(|file| file.path()).filter(is_renamed).collect()
}

/// The offset at which the last `lines` lines of a file begin. Subtracts the number of lines in the file from `lines`.
fn skip_lines(file: &File, lines: &mut u64) -> io::Result<u64> {
    let length = file.metadata()?.len();
    if length == 0 || *lines == 0 {
        return Ok(length);
    }
    let mut block = vec![0; CHUNK_BYTES];
    let mut end = length;
    while end > 0 {
        let start = end.saturating_sub(CHUNK_BYTES as u64);
        let block = &mut block[..usize::try_from(end - start).expect("a block is short")];
        file.read_exact_at(block, start)?;
        for (index, byte) in block.iter().enumerate().rev() {
            let next = start + index as u64 + 1;
            if *byte == b'\n' && next < length {
                *lines -= 1;
                if *lines == 0 {
                    return Ok(next);
                }
            }
        }
        end = start;
    }
    *lines -= 1; // the first line has no line break before it
    Ok(0)
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use futures_util::StreamExt as _;
    use testwait::WAIT_MAX;
    use tokio::sync::oneshot;
    use tokio::time::timeout;

    use super::*;

    fn line(number: usize) -> String {
        format!("2026-12-01T12:00:00Z stdout F line {number}\n")
    }

    /// Everything until the stream ends, or until the text ends with `last`.
    async fn text(stream: &mut OutputStream, last: &str) -> String {
        let mut text = String::new();
        while !text.ends_with(last) || last.is_empty() {
            let Some(output) = timeout(WAIT_MAX, stream.next()).await.unwrap() else { break };
            text.push_str(std::str::from_utf8(&output.unwrap().bytes).unwrap());
        }
        text
    }

    #[tokio::test]
    async fn the_last_lines_can_be_in_several_files() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("0.log");
        let lines = |numbers: std::ops::Range<usize>| numbers.map(line).collect::<String>();
        let files = [
            ("0.log.20261201-110000.gz", String::new()),
            ("0.log.20261201-120000", lines(0..3000)),
            ("0.log", lines(3000..3002)),
            ("0.log.20261201-120000.tmp", lines(7..8)),
        ];
        for (name, text) in files {
            fs::write(directory.path().join(name), text).unwrap();
        }
        for (tail, first) in
            [(None, 0), (Some(0), 3002), (Some(1), 3001), (Some(2), 3000), (Some(2500), 502), (Some(9999), 0)]
        {
            let options = LogOptions { tail, ..LogOptions::default() };
            let mut log = read(path.clone(), options, Box::pin(std::future::pending())).await.unwrap();
            let want: String = (first..3002).map(|number| format!("line {number}\n")).collect();
            assert!(text(&mut log, "").await == want, "{tail:?}");
        }
    }

    #[test]
    fn only_regular_files_are_logs() {
        let directory = tempfile::tempdir().unwrap();
        let [file, link, fifo] = ["file", "link", "fifo"].map(|name| directory.path().join(name));
        fs::write(&file, "secret").unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        rustix::fs::mkfifoat(rustix::fs::CWD, fifo.as_path(), Mode::RUSR).unwrap();
        assert_eq!([&file, &link, &fifo].map(|path| open(path, None).is_ok()), [true, false, false]);
    }

    #[tokio::test]
    async fn a_followed_log_is_complete_although_its_file_is_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("0.log");
        let mut file = File::create(&path).unwrap();
        let (end, ended) = oneshot::channel::<()>();
        let follow = LogOptions { follow: true, ..LogOptions::default() };
        let ended: ContainerEnd = Box::pin(async { drop(ended.await) });
        let mut log = read(path.clone(), follow, ended).await.unwrap();
        for number in 0..3 {
            file.write_all(line(number).as_bytes()).unwrap();
            assert_eq!(text(&mut log, "\n").await, format!("line {number}\n"));
            fs::rename(&path, directory.path().join(format!("0.log.20261201-12000{number}"))).unwrap();
            let mut next = File::create(&path).unwrap();
            file.write_all(line(10 + number).as_bytes()).unwrap(); // the runtime still has the old file open
            next.write_all(line(20 + number).as_bytes()).unwrap();
            let want = format!("line 2{number}\n");
            assert_eq!(text(&mut log, &want).await, format!("line 1{number}\n{want}"));
            file = next;
        }
        file.write_all(line(30).as_bytes()).unwrap();
        end.send(()).unwrap();
        assert_eq!(text(&mut log, "").await, "line 30\n");
    }
}
