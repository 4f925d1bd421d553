//! The system calls that a confined process can make.

use std::collections::BTreeMap;
use std::io;

use seccompiler::SeccompCmpOp::{Eq, MaskedEq};
use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};

#[rustfmt::skip] // by topic
const ALLOWED: &[i64] = &[
    // Memory, threads and signals.
    libc::SYS_brk, libc::SYS_mmap, libc::SYS_mprotect, libc::SYS_mremap, libc::SYS_munmap, libc::SYS_madvise,
    libc::SYS_futex, libc::SYS_set_robust_list, libc::SYS_rseq, libc::SYS_sched_yield, libc::SYS_sched_getaffinity,
    libc::SYS_exit, libc::SYS_exit_group, libc::SYS_rt_sigaction, libc::SYS_rt_sigprocmask, libc::SYS_rt_sigreturn,
    libc::SYS_sigaltstack, libc::SYS_restart_syscall,
    // Clocks, and questions about the process.
    libc::SYS_clock_gettime, libc::SYS_clock_getres, libc::SYS_clock_nanosleep, libc::SYS_gettimeofday,
    libc::SYS_nanosleep, libc::SYS_getrandom, libc::SYS_uname, libc::SYS_sysinfo, libc::SYS_getrusage, libc::SYS_getpid,
    libc::SYS_getppid, libc::SYS_gettid, libc::SYS_getuid, libc::SYS_geteuid, libc::SYS_getgid, libc::SYS_getegid,
    // Descriptors.
    libc::SYS_read, libc::SYS_readv, libc::SYS_pread64, libc::SYS_write, libc::SYS_writev, libc::SYS_pwrite64,
    libc::SYS_lseek, libc::SYS_close, libc::SYS_fcntl, libc::SYS_ppoll, libc::SYS_epoll_create1, libc::SYS_epoll_ctl,
    libc::SYS_epoll_pwait, libc::SYS_eventfd2,
    // Files. Links and special files cannot be created, and permissions cannot be changed.
    libc::SYS_openat, libc::SYS_fstat, libc::SYS_newfstatat, libc::SYS_statx, libc::SYS_statfs, libc::SYS_fstatfs,
    libc::SYS_faccessat, libc::SYS_readlinkat, libc::SYS_getdents64, libc::SYS_getcwd, libc::SYS_mkdirat,
    libc::SYS_renameat2, libc::SYS_unlinkat, libc::SYS_ftruncate, libc::SYS_fallocate, libc::SYS_fsync,
    libc::SYS_fdatasync, libc::SYS_flock,
    // Sockets.
    libc::SYS_bind, libc::SYS_listen, libc::SYS_accept4, libc::SYS_connect, libc::SYS_shutdown, libc::SYS_getsockname,
    libc::SYS_getpeername, libc::SYS_getsockopt, libc::SYS_setsockopt, libc::SYS_sendto, libc::SYS_sendmsg,
    libc::SYS_sendmmsg, libc::SYS_recvfrom, libc::SYS_recvmsg,
];

/// Older forms of these calls, which only some architectures have.
#[cfg(target_arch = "x86_64")]
#[rustfmt::skip]
const OLDER_FORMS: &[i64] = &[
    libc::SYS_open, libc::SYS_stat, libc::SYS_lstat, libc::SYS_access, libc::SYS_readlink, libc::SYS_mkdir,
    libc::SYS_rmdir, libc::SYS_rename, libc::SYS_renameat, libc::SYS_unlink, libc::SYS_poll, libc::SYS_epoll_wait,
    libc::SYS_time,
];
/// `renameat`, from `asm-generic/unistd.h`.
#[cfg(not(target_arch = "x86_64"))]
const OLDER_FORMS: &[i64] = &[38];

/// The bits of the second argument of socketpair(2) that are no flags (`linux/net.h`).
const SOCKET_TYPE_MASK: u64 = 0xf;

/// Lets all other system calls fail with `ENOSYS`. So a library that tries a new call falls back to an old one.
///
/// # Errors
/// If the kernel has no filters of system calls.
pub fn restrict_system_calls() -> io::Result<()> {
    seccompiler::apply_filter(&filter().map_err(io::Error::other)?).map_err(io::Error::other)
}

fn filter() -> Result<BpfProgram, BackendError> {
    let one_of = |argument, values: &[i32]| {
        values.iter().map(|value| rule(&[(argument, Eq, *value)])).collect::<Result<Vec<_>, _>>()
    };
    let requests = [
        libc::FIONBIO as i32,
        libc::FIONREAD as i32,
        libc::TIOCOUTQ as i32,
        libc::SIOCGIFINDEX as i32,
        libc::SIOCGIFNAME as i32,
    ];
    // A Unix socket would lead to Docker, systemd and other local services.
    let mut sockets = one_of(0, &[libc::AF_INET, libc::AF_INET6])?;
    sockets.push(rule(&[(0, Eq, libc::AF_NETLINK), (2, Eq, libc::NETLINK_ROUTE)])?);
    let mut rules = BTreeMap::from([
        (libc::SYS_socket, sockets),
        // One of a pair of datagram sockets could send to any path.
        (
            libc::SYS_socketpair,
            vec![rule(&[(0, Eq, libc::AF_UNIX), (1, MaskedEq(SOCKET_TYPE_MASK), libc::SOCK_STREAM)])?],
        ),
        (libc::SYS_clone, vec![rule(&[(0, MaskedEq(libc::CLONE_THREAD as u64), libc::CLONE_THREAD)])?]),
        (libc::SYS_ioctl, one_of(1, &requests)?),
        (libc::SYS_prctl, one_of(0, &[libc::PR_SET_NAME, libc::PR_GET_NAME])?),
        (libc::SYS_prlimit64, one_of(0, &[0])?),
        (libc::SYS_tgkill, one_of(0, &[std::process::id().cast_signed()])?),
    ]);
    rules.extend(ALLOWED.iter().chain(OLDER_FORMS).map(|call| (*call, Vec::new())));
    let refusal = SeccompAction::Errno(libc::ENOSYS.cast_unsigned());
    SeccompFilter::new(rules, refusal, SeccompAction::Allow, std::env::consts::ARCH.try_into()?)?.try_into()
}

/// Each condition has the position of an argument, from 0. All of them must hold.
fn rule(conditions: &[(u8, SeccompCmpOp, i32)]) -> Result<SeccompRule, BackendError> {
    let conditions = conditions.iter().cloned().map(|(argument, comparison, value)| {
        SeccompCondition::new(argument, SeccompCmpArgLen::Dword, comparison, value.cast_unsigned().into())
    });
    SeccompRule::new(conditions.collect::<Result<_, _>>()?)
}
