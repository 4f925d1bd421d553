//! The kinds of faults, with a table of their properties. Problems, errors in responses and errors in logs all use these kinds.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Each row has a kind, its class, its weight and its tags. A kind that logs can report also has the usual words for it.
macro_rules! kinds {
    ($($(#[$attribute:meta])* $kind:ident: $class:ident, $weight:ident, [$($tag:ident),*] $(, $words:literal)?;)*) => {
        /// The kind of a fault. Later versions add kinds.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
        #[serde(rename_all = "kebab-case")]
        #[schema(as = FaultKind)]
        #[expect(missing_docs, reason = "the crate `diagnosis` has a sentence for each one")]
        pub enum Kind {
            $($(#[$attribute])* $kind,)*
        }

        impl Kind {
            /// All kinds, in the order of the table.
            pub const ALL: &[Self] = &[$(Self::$kind),*];

            fn row(self) -> (KindClass, Weight, &'static [Tag], &'static str) {
                match self {
                    $(Self::$kind => (KindClass::$class, Weight::$weight, &[$(Tag::$tag),*], concat!($($words)?)),)*
                }
            }
        }
    };
}

kinds! {
    // A container does not run, or not for long.
    Crashed:              Ended,      CauseOrEffect, [Vague];
    CrashLoop:            Restarting, CauseOrEffect, [Harmful, Vague];
    FailedStart:          Ended,      CauseOrEffect, [Vague];
    Killed:               Ended,      Cause,         [Requested];
    OomKill:              Other,      Cause,         [];
    OomKills:             Other,      Cause,         [Harmful];
    OutOfMemory:          Ended,      Cause,         [], "out of memory";
    Removed:              Ended,      Cause,         [Requested];
    StartLimit:           Ended,      CauseOrEffect, [Vague];
    Stopped:              Ended,      Cause,         [Requested];
    // It runs, but does not work.
    CertificateExpired:   Other,      Cause,         [];
    CertificateExpiring:  Other,      Harmless,      [];
    Frozen:               Other,      Cause,         [Halted];
    LoopbackOnly:         Other,      Cause,         [];
    Paused:               Other,      Cause,         [Halted, Requested];
    PortClosed:           Other,      CauseOrEffect, [];
    NotReading:           Other,      CauseOrEffect, [];
    Restarted:            Other,      Sign,          [Requested];
    Unhealthy:            Other,      Sign,          [Vague];
    // Limits.
    ConntrackFull:        Other,      Cause,         [Harmful];
    DiskFilling:          Other,      Harmless,      [];
    DiskFull:             Other,      Cause,         [Harmful, Storage], "no space left on device";
    FilesFull:            Other,      CauseOrEffect, [Harmful], "too many open files";
    InodesFull:           Other,      Cause,         [Harmful, Storage];
    MemoryFull:           Other,      CauseOrEffect, [Harmful];
    NoisyNeighbour:       Other,      CauseOrEffect, [];
    PidsFull:             Other,      CauseOrEffect, [Harmful];
    QueueFull:            Other,      CauseOrEffect, [Harmful];
    Throttled:            Other,      Cause,         [Harmful];
    // Connections.
    Disconnected:         Other,      Cause,         [];
    FailingClient:        Other,      Sign,          [];
    FailingDestination:   Other,      Harmless,      [];
    LookupFailed:         Other,      Sign,          [], "name resolution failed";
    RecordMissing:        Other,      Cause,         [];
    Refused:              Other,      Sign,          [];
    TrafficAnomaly:              Other,      Sign,          [Vague];
    StaleAddress:         Other,      Cause,         [];
    TimedOut:             Other,      Sign,          [LostPackets], "timed out";
    Unacknowledged:       Other,      CauseOrEffect, [LostPackets];
    Unreachable:          Other,      Sign,          [LostPackets], "connection failed";
    WrongDestination:     Other,      CauseOrEffect, [];
    // Requests.
    Failing:              Degraded,   Sign,          [Vague];
    FailingInLog:         Degraded,   Sign,          [Vague];
    Rejecting:            Degraded,   Sign,          [];
    SiteDown:             Other,      Sign,          [Vague];
    Slow:                 Degraded,   Sign,          [];
    // Further errors in responses and in logs.
    AddressInUse:         Other,      CauseOrEffect, [], "address already in use";
    CertificateRejected:  Other,      Sign,          [], "bad certificate";
    HandshakeFailed:      Other,      Sign,          [];
    IncompatibleData:     Other,      Sign,          [], "incompatible data";
    InvalidConfiguration: Other,      Cause,         [OwnCode], "invalid configuration";
    Lock:                 Other,      Sign,          [OwnCode], "database is locked";
    LoginRefused:         Other,      Sign,          [], "authentication failed";
    MissingFile:          Other,      Cause,         [OwnCode], "file not found";
    MissingModule:        Other,      Cause,         [OwnCode], "module not found";
    PermissionDenied:     Other,      Sign,          [], "permission denied";
    ProgramError:         Other,      Cause,         [OwnCode], "unhandled exception";
    ReadOnly:             Other,      CauseOrEffect, [Storage], "storage is read-only";
    SchemaMismatch:       Other,      Sign,          [], "no such table or column";
    Starting:             Other,      CauseOrEffect, [];
    TooManyConnections:   Other,      Sign,          [], "too many connections";
    /// Clients cause it in normal work: the status 4xx, NXDOMAIN, or a duplicate key.
    Expected:             Other,      Harmless,      [];
    // Hosts, and what lies between them.
    DnsFailed:            Other,      Cause,         [];
    HostLost:             Other,      Lost,          [];
    LargePacketsLost:     Other,      Harmless,      [];
    NetworkFailed:        Other,      Cause,         [LostPackets];
    PacketLoss:           Other,      Cause,         [];
    RuntimeDown:          Other,      Cause,         [];
    WrongClock:           Other,      Harmless,      [];
    // Kubernetes and Swarm.
    Evicted:              NotRunning, Cause,         [Harmful];
    Initializing:         NotRunning, CauseOrEffect, [Harmful, Vague];
    MissingImage:         NotRunning, Cause,         [Harmful];
    NoEndpoints:          NotRunning, Sign,          [Requested];
    NodeNotReady:         Other,      Cause,         [Harmful];
    NotReady:             NotRunning, Sign,          [Harmful, Vague];
    NotStarting:          NotRunning, Cause,         [Harmful];
    ProbeKill:            Restarting, CauseOrEffect, [Harmful];
    ScaledToZero:         NotRunning, Cause,         [Requested];
    ServiceMismatch:      Other,      Cause,         [];
    StuckRollout:         NotRunning, Sign,          [Harmful];
    Unschedulable:        NotRunning, Cause,         [Harmful];
    Unwatched:            Other,      Harmless,      [];
    /// An alert rule.
    Alert:                Other,      Harmless,      [];
    /// The sample of `scope notify test`.
    Test:                 Other,      Harmless,      [];
    /// Any other error, or a kind of a later version.
    #[default]
    #[serde(other)]
    Other:                Other,      Sign,          [];
}

impl Kind {
    /// The state of a subject with this fault.
    #[must_use]
    pub fn class(self) -> KindClass {
        self.row().0
    }

    /// How well it usually explains a problem.
    #[must_use]
    pub fn weight(self) -> Weight {
        self.row().1
    }

    /// Whether it has a tag.
    #[must_use]
    pub fn is(self, tag: Tag) -> bool {
        self.row().2.contains(&tag)
    }

    /// The usual words for it in a log, such as `permission denied`.
    #[must_use]
    pub fn words(self) -> Option<&'static str> {
        Some(self.row().3).filter(|words| !words.is_empty())
    }
}

/// Writes its name in the API.
impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// A property that several kinds have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tag {
    /// The subject has its processes, but they do not run.
    Halted,
    /// It is critical for a server in use, even if no connection fails.
    Harmful,
    /// Maintenance and repairs cause it too.
    Requested,
    /// It does not say why the subject fails, but the log can.
    Vague,
    /// It is about the code or the files of the program that logs it, and cannot come from one of its servers.
    OwnCode,
    /// A disk can cause it.
    Storage,
    /// A network or a firewall can cause it.
    LostPackets,
}

/// Groups the kinds of problems by the state of their subject, so that a reader need not know each kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum KindClass {
    /// A container has ended.
    Ended,
    /// Its containers end and start again and again.
    Restarting,
    /// An orchestrator cannot run it.
    NotRunning,
    /// Connections work, but their requests do not. The problem lists the clients, but no edges.
    Degraded,
    /// Anything else.
    #[default]
    #[serde(other)]
    Other,
}

/// How well a fault explains a problem. The best one gives the summary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Weight {
    /// The subject is a lost host.
    Lost,
    /// It is a fault of the subject that no failing dependency explains.
    Cause,
    /// It is a fault that a failing dependency can cause.
    CauseOrEffect,
    /// It shows that something is wrong, but not what.
    Sign,
    /// It may always have been there, such as the look-up of an optional server.
    Harmless,
}
