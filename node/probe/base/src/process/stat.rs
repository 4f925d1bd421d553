//! `/proc/PID/stat` (proc_pid_stat(5)): the only file that every scan reads of every process.

/// `PF_KTHREAD` of the kernel's `sched.h`, in the `flags` field.
const KERNEL_THREAD: u32 = 0x0020_0000;

/// `PF_EXITING`, in the same field.
const EXITING: u32 = 0x4;

/// The fields of `/proc/PID/stat` that are used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessStat<'a> {
    /// Name of the executable, or the name that the thread gave itself. May contain any byte but NUL.
    pub comm: &'a [u8],
    /// State of the main thread, as one letter. `Z` is a zombie.
    pub state: u8,
    /// Pid of its parent.
    pub parent: u32,
    /// Whether it is a kernel thread.
    pub is_kernel_thread: bool,
    /// Whether the main thread is ending or has ended.
    pub is_exiting: bool,
    /// CPU time in user and kernel mode, in clock ticks.
    pub cpu_ticks: u64,
    /// Number of threads.
    pub threads: u32,
    /// When it started, in clock ticks since boot.
    pub start: u64,
    /// Resident set, in pages.
    pub resident_pages: u64,
    /// Start address of the stack. Each exec chooses another address. So a new address shows that the process has called
    /// exec, even if the name is the same. Zero if this peer has no permission to read the address.
    pub stack_start: u64,
}

impl<'a> ProcessStat<'a> {
    /// Maximum length of the line. The name of the process takes at most 64 bytes, the numbers about 400.
    pub const BYTES_MAX: usize = 1024;

    /// Parses the line; `None` if it is malformed. The name may contain spaces, parentheses and newlines. It ends at
    /// the last `)` of the line, because no later field contains this character.
    #[must_use]
    pub fn parse(line: &'a [u8]) -> Option<Self> {
        let open = line.iter().position(|b| *b == b'(')?;
        let close = line.iter().rposition(|b| *b == b')')?;
        let comm = line.get(open + 1..close)?;
        // Fields have the numbers of the manual page. The state is field 3.
        let mut fields = StatFields { rest: line.get(close + 1..)?, next: 3 };
        let state = *fields.skip_to(3)?.first()?;
        let parent = number(fields.skip_to(4)?)?;
        let flags = u32::try_from(number(fields.skip_to(9)?)?).ok()?;
        let user_ticks = number(fields.skip_to(14)?)?;
        let kernel_ticks = number(fields.skip_to(15)?)?;
        let threads = number(fields.skip_to(20)?)?;
        let start = number(fields.skip_to(22)?)?;
        let resident_pages = number(fields.skip_to(24)?)?;
        let stack_start = number(fields.skip_to(28)?)?;
        Some(Self {
            comm,
            state,
            parent: u32::try_from(parent).ok()?,
            is_kernel_thread: flags & KERNEL_THREAD != 0,
            is_exiting: flags & EXITING != 0,
            cpu_ticks: user_ticks.saturating_add(kernel_ticks),
            threads: u32::try_from(threads).unwrap_or(u32::MAX),
            start,
            resident_pages,
            stack_start,
        })
    }

    /// Whether the process has ended. Its entry remains until its parent has read the exit status.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        // The number of threads includes a main thread that has ended.
        self.has_main_thread_ended() && self.threads <= 1
    }

    /// Whether the main thread has ended. Other threads may still run, see [`living_thread`](super::living_thread()).
    #[must_use]
    pub fn has_main_thread_ended(&self) -> bool {
        matches!(self.state, b'Z' | b'X' | b'x')
    }
}

/// Fields separated by white space.
struct StatFields<'a> {
    rest: &'a [u8],
    next: u32,
}

impl<'a> StatFields<'a> {
    fn skip_to(&mut self, field: u32) -> Option<&'a [u8]> {
        loop {
            let start = self.rest.iter().position(|b| !b.is_ascii_whitespace())?;
            let text = &self.rest[start..];
            let end = text.iter().position(u8::is_ascii_whitespace).unwrap_or(text.len());
            let (found, rest) = text.split_at(end);
            self.rest = rest;
            self.next += 1;
            if self.next > field {
                return Some(found);
            }
        }
    }
}

fn number(digits: &[u8]) -> Option<u64> {
    digits.iter().try_fold(0_u64, |value, digit| {
        let digit = digit.is_ascii_digit().then(|| u64::from(digit - b'0'))?;
        value.checked_mul(10)?.checked_add(digit)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(comm: &str) -> String {
        format!(
            "4711 ({comm}) S 17 4711 17 0 -1 4194304 100 0 0 0 75 25 0 0 20 0 3 0 88301 45174784 512 18446744073709551615 \
             1 2 140731 0 0 0 0 0 0 0 0 0 17 1 0 0 0 0 0 0 0 0 0 0 0 0 0\n"
        )
    }

    #[test]
    fn a_name_may_contain_any_characters() {
        for comm in ["sh", "tmux: server", "(sd-pam)", "a) S 1 (b", ")", "", "new\nline", "ünï"] {
            let line = line(comm);
            let want = ProcessStat {
                comm: comm.as_bytes(),
                state: b'S',
                parent: 17,
                is_kernel_thread: false,
                is_exiting: false,
                cpu_ticks: 100,
                threads: 3,
                start: 88301,
                resident_pages: 512,
                stack_start: 140_731,
            };
            assert_eq!(ProcessStat::parse(line.as_bytes()), Some(want), "{comm:?}");
        }
    }

    #[test]
    fn kernel_threads_and_zombies_are_recognized() {
        let kernel = line("kthreadd").replace("4194304", "2129984");
        assert!(ProcessStat::parse(kernel.as_bytes()).is_some_and(|stat| stat.is_kernel_thread && !stat.has_ended()));
        let zombie = line("sh").replace(" S ", " Z ");
        assert!(ProcessStat::parse(zombie.as_bytes()).is_some_and(|stat| !stat.has_ended()), "two threads still run");
        let zombie = zombie.replace(" 20 0 3 ", " 20 0 1 ");
        assert!(ProcessStat::parse(zombie.as_bytes()).is_some_and(|stat| stat.has_ended()));
    }

    #[test]
    fn a_malformed_stat_is_refused() {
        let whole = line("sh");
        let short = whole.split(" 18446744073709551615").next().expect("a part");
        let cases: [&[u8]; 8] = [
            b"",
            b"(",
            b")(",
            b"1 (sh",
            b"1 (sh)",
            b"1 (sh) S x",
            short.as_bytes(),
            b"1 (\xff) S 99999999999 1 1 0 -1 1",
        ];
        for case in cases {
            assert_eq!(ProcessStat::parse(case), None, "{:?}", String::from_utf8_lossy(case));
        }
        for cut in 0..whole.len() {
            let _ = ProcessStat::parse(&whole.as_bytes()[..cut]);
        }
    }
}
