//! Names and command lines of processes, as they are shown to people.

use std::borrow::Cow;

use probe_base::truncate::shortened;
use secrets::masked;
use topology::model::fact::Process;

const NAME_BYTES_MAX: usize = Process::NAME_BYTES_MAX;

/// Maximum length of a command line, in bytes.
pub const COMMAND_LINE_BYTES_MAX: usize = 4096;

/// Maximum length of a comm: `TASK_COMM_LEN` without the final NUL.
const COMM_BYTES: usize = 15;

/// The arguments of a process, joined by spaces. In `/proc/PID/cmdline`, each argument ends with a NUL. The result is cut at
/// [`COMMAND_LINE_BYTES_MAX`], and then ends with an ellipsis. Invalid UTF-8 becomes `U+FFFD`. Secrets are masked.
#[must_use]
pub(super) fn command_line(arguments: &[u8]) -> String {
    let line = printable(masked(&text(trimmed(arguments))).as_bytes(), COMMAND_LINE_BYTES_MAX);
    // The reader stops at the same limit.
    shortened(&line, arguments.len() >= COMMAND_LINE_BYTES_MAX, COMMAND_LINE_BYTES_MAX).into_owned()
}

/// The name of a process. Usually it is the base name of the first argument. If the process replaced its arguments with a
/// title (`nginx: worker process`), the name is the whole title. If there are no arguments, the name is the comm, the short
/// name that the kernel stores.
#[must_use]
pub(super) fn name(arguments: &[u8], comm: &[u8]) -> String {
    let first = printable(masked(&text(trimmed(program_argument(arguments)))).as_bytes(), COMMAND_LINE_BYTES_MAX);
    let name = if is_title(&first) { &first } else { program(&first, comm) };
    if name.is_empty() {
        return printable(comm, NAME_BYTES_MAX);
    }
    name[..name.floor_char_boundary(NAME_BYTES_MAX)].to_owned()
}

/// Whether the first argument is a link in `/proc`, such as `/proc/self/exe`. Then only the link `exe` of the process shows
/// its program.
pub(super) fn is_started_by_link(arguments: &[u8]) -> bool {
    arguments.starts_with(b"/proc/") || arguments.starts_with(b"/dev/fd/")
}

/// The argument that names the program. This is the first one, unless it names the dynamic loader: `ld.so OPTIONS PROGRAM`.
fn program_argument(arguments: &[u8]) -> &[u8] {
    /// The options of the loader that have a value (ld.so(8)).
    const WITH_VALUE: [&[u8]; 7] = [
        b"--argv0",
        b"--audit",
        b"--glibc-hwcaps-mask",
        b"--glibc-hwcaps-prepend",
        b"--inhibit-rpath",
        b"--library-path",
        b"--preload",
    ];
    let mut rest = arguments.split(|b| *b == 0);
    let first = rest.next().unwrap_or_default();
    if !is_loader(base_name(&text(first))) {
        return first;
    }
    while let Some(argument) = rest.next().filter(|argument| !argument.is_empty()) {
        if WITH_VALUE.contains(&argument) {
            rest.next();
        } else if !argument.starts_with(b"--") {
            return argument;
        }
    }
    first
}

fn is_loader(name: &str) -> bool {
    name == "ld.so" || (name.starts_with("ld-") && name.contains(".so"))
}

/// The name of a kernel thread: its comm in brackets. The comm of a worker ends with its current task
/// (`kworker/0:1-events`). That part changes all the time and is left out.
#[must_use]
pub(super) fn kernel_thread(comm: &[u8]) -> String {
    let comm = printable(comm, NAME_BYTES_MAX);
    let lasting = match comm.strip_prefix("kworker/").and_then(|pool| pool.split_once(':')) {
        Some((cpu, rest)) => {
            let id = rest.split(['-', '+']).next().unwrap_or_default();
            format!("kworker/{cpu}:{id}")
        }
        None => comm,
    };
    format!("[{lasting}]")
}

/// Whether the argument is a title such as `daemon: task`, as setproctitle(3) writes it.
fn is_title(argument: &str) -> bool {
    argument.split_once(": ").is_some_and(|(who, _)| !who.is_empty() && !who.contains(['/', ' ']))
}

/// The base name of the program in an argument, without the dash of a login shell. An argument with spaces is either a
/// whole command line or a path with spaces. The comm shows which of the two it is.
fn program<'a>(argument: &'a str, comm: &[u8]) -> &'a str {
    let whole = base_name(argument);
    let word = base_name(argument.split(' ').next().unwrap_or_default());
    let fits = |name: &str| name.as_bytes() == comm || (comm.len() >= COMM_BYTES && name.as_bytes().starts_with(comm));
    let chosen = if !fits(whole) && fits(word) { word } else { whole };
    chosen.strip_prefix('-').filter(|shell| !shell.is_empty()).unwrap_or(chosen)
}

fn base_name(path: &str) -> &str {
    let path = path.trim_end_matches('/');
    path.rsplit('/').next().unwrap_or(path)
}

fn trimmed(bytes: &[u8]) -> &[u8] {
    let end = bytes.iter().rposition(|b| !matches!(b, 0 | b' ')).map_or(0, |last| last + 1);
    &bytes[..end]
}

/// The first [`COMMAND_LINE_BYTES_MAX`] bytes as text. Invalid UTF-8 becomes `U+FFFD`.
fn text(bytes: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(&bytes[..bytes.len().min(COMMAND_LINE_BYTES_MAX)])
}

/// Text for one line, cut at a character boundary. White space and NULs become spaces. Other control characters and
/// invalid UTF-8 become `U+FFFD`.
fn printable(bytes: &[u8], bytes_max: usize) -> String {
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(bytes_max)]);
    let mut line: String = text
        .chars()
        .map(|c| match c {
            '\0' => ' ',
            _ if c.is_whitespace() => ' ',
            _ if c.is_control() => char::REPLACEMENT_CHARACTER,
            _ => c,
        })
        .collect();
    line.truncate(line.floor_char_boundary(bytes_max));
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_masked() {
        let cases: [(&[u8], &str); 5] = [
            (b"scope\0launch\0--secret\0scope1-abcdefghij234567\0db1\0", "scope launch --secret *** db1"),
            (b"sh\0-c\0echo scope1-abcdefghij234567 > x\0", "sh -c echo scope1-*** > x"),
            (b"scope\0launch\0", "scope launch"),
            (b"app\0--password\0a b\0--port\080\0", "app --password *** --port 80"),
            (b"app: mysql://root:hunter2@db/shop\0", "app: mysql://root:***@db/shop"),
        ];
        for (arguments, want) in cases {
            assert_eq!(command_line(arguments), want);
        }
        assert_eq!(name(b"sshd: echo scope1-abcdefghij234567", b"sshd"), "sshd: echo scope1-***");
    }

    #[test]
    fn a_process_has_the_name_that_people_use() {
        let chrome: &[u8] = b"/opt/google/chrome/chrome --type=renderer --dir=/a/b";
        let cases: [(&[u8], &[u8], &str); 21] = [
            (b"/lib64/ld-linux-x86-64.so.2\0/opt/app\0-v\0", b"ld-linux-x86-64", "app"),
            (b"/lib/ld-musl-aarch64.so.1\0--library-path\0/opt/lib\0--\0./app\0", b"ld-musl-aarch64", "app"),
            (b"ld.so\0--inhibit-cache\0", b"ld.so", "ld.so"),
            (b"ld\0main.o\0", b"ld", "ld"),
            (b"/usr/bin/python3\0app.py\0", b"python3", "python3"),
            (b"redis-server *:6379\0\0\0\0", b"redis-server", "redis-server"),
            (b"-bash\0", b"bash", "bash"),
            (b"-\0", b"odd", "-"),
            (b"nginx: worker process\0\0\0\0", b"nginx", "nginx: worker process"),
            (b"nginx: master process /usr/sbin/nginx -g", b"nginx", "nginx: master process /usr/sbin/nginx -g"),
            (b"sshd: root@pts/0", b"sshd", "sshd: root@pts/0"),
            (b"postgres: writer   ", b"postgres", "postgres: writer"),
            (chrome, b"chrome", "chrome"),
            (b"/opt/My App/My App\0-x\0", b"My App", "My App"),
            (b"/usr/bin/odd: x", b"odd", "odd: x"),
            (b"./run\0", b"run", "run"),
            (b"", b"(sd-pam)", "(sd-pam)"),
            (b"\0\0", b"sh", "sh"),
            (b"///\0", b"sh", "sh"),
            (b"a\x1b[31mb\0", b"ab", "a\u{fffd}[31mb"),
            (b"\xff\xfe\0", b"x", "\u{fffd}\u{fffd}"),
        ];
        for (arguments, comm, want) in cases {
            assert_eq!(name(arguments, comm), want, "{:?}", String::from_utf8_lossy(arguments));
        }
    }

    #[test]
    fn a_kernel_worker_keeps_its_name_when_its_task_changes() {
        let cases = [
            ("kworker/0:1-events", "[kworker/0:1]"),
            ("kworker/u4:2+flush-8:0", "[kworker/u4:2]"),
            ("kworker/0:0H", "[kworker/0:0H]"),
            ("kworker/R-rcu_gp", "[kworker/R-rcu_gp]"),
            ("ksoftirqd/0", "[ksoftirqd/0]"),
        ];
        for (comm, want) in cases {
            assert_eq!(kernel_thread(comm.as_bytes()), want);
        }
    }

    #[test]
    fn a_command_line_is_one_line_of_limited_length() {
        let cases: [(&[u8], &str); 5] = [
            (b"sh\0-c\0echo hello; sleep 1\0", "sh -c echo hello; sleep 1"),
            (b"a\0\0b\0", "a  b"),
            (b"sh\0-c\0one\ntwo\x07", "sh -c one two\u{fffd}"),
            (b"\xf0\x9f\0", "\u{fffd}"),
            (b"", ""),
        ];
        for (arguments, want) in cases {
            assert_eq!(command_line(arguments), want);
        }
        for unit in ["x", "ü", "€", "\u{1}", "𝄞"] {
            let line = command_line(unit.repeat(COMMAND_LINE_BYTES_MAX).as_bytes());
            assert!(
                (COMMAND_LINE_BYTES_MAX - 3..=COMMAND_LINE_BYTES_MAX).contains(&line.len()),
                "{unit:?}: {}",
                line.len()
            );
            assert!(line.ends_with('…'), "{unit:?}");
            let name = name(unit.repeat(100).as_bytes(), b"");
            assert!((NAME_BYTES_MAX - 3..=NAME_BYTES_MAX).contains(&name.len()), "{unit:?}: {name}");
        }
    }
}
