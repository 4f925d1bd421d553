//! The scenarios in which the mesh is tested.

use std::time::Duration;

use crate::measurement::ScenarioMeasurement;
use crate::misbehaving_relay::RelayMisbehaviour;
use crate::network::NetworkModel;
use crate::simulation::SimulationSettings;
use crate::workload::WorkloadFacts;

const MINUTE: Duration = Duration::from_secs(60);

/// A situation that the mesh must handle. "All publish" means that each host publishes every three seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scenario {
    /// One host joins a mesh whose hosts already hold many facts.
    Join,
    /// At first, only one host runs. Then all other hosts join at the same time. They know only the address of the first
    /// host.
    Storm,
    /// No host publishes.
    Idle,
    /// One host publishes.
    One,
    /// The hosts publish in turn.
    Rotating,
    /// All publish.
    All,
    /// All publish, with latencies of 10 to 50 ms.
    Wan,
    /// All publish. Hosts restart at random, 1 % of them per minute.
    Churn,
    /// The program is killed on a tenth of the hosts, and not started again.
    Crash,
    /// A tenth of the hosts lose power.
    PowerLoss,
    /// All publish. Links break at random.
    Flap,
    /// All publish. A tenth of the links fall silent.
    Silence,
    /// All publish. The network is split into halves for a minute.
    Partition,
    /// All hosts publish. Together they publish twice as much as the line of one slow host can carry.
    Slow,
    /// All publish. A tenth of the hosts misbehave.
    Liars(RelayMisbehaviour),
    /// The program restarts on one host.
    Restart,
    /// One host dies, and the others forget it. Another host sleeps during this time, so it still holds the facts of the
    /// dead host when it wakes up.
    Forget,
    /// The hosts replay the changes of real hosts, within their budgets.
    Recorded(LoadMix),
    /// The hosts replay all recordings. Links break, the network is split, and programs restart, while changes wait for the budget.
    Delayed,
    /// The hosts share a few cores. The network is split into halves for 40 seconds.
    OverloadedPartition,
    /// The hosts share a few cores. Their programs restart one after another.
    OverloadedRestart,
}

/// Which recordings the hosts replay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoadMix {
    /// All hosts are at rest.
    Rest,
    /// On a tenth of the hosts, a container restarts every two seconds. This causes the most changes of all recordings, more than
    /// the budget allows. The other hosts are at rest.
    TenthBusy,
    /// All hosts are busy in this way.
    Busy,
    /// Each recording is replayed by the same number of hosts.
    Mixed,
}

impl Scenario {
    /// All scenarios.
    pub const ALL: [Scenario; 28] = [
        Scenario::Join,
        Scenario::Storm,
        Scenario::Idle,
        Scenario::One,
        Scenario::Rotating,
        Scenario::All,
        Scenario::Wan,
        Scenario::Churn,
        Scenario::Crash,
        Scenario::PowerLoss,
        Scenario::Flap,
        Scenario::Silence,
        Scenario::Partition,
        Scenario::Slow,
        Scenario::Liars(RelayMisbehaviour::Drop),
        Scenario::Liars(RelayMisbehaviour::Corrupt),
        Scenario::Liars(RelayMisbehaviour::Forge),
        Scenario::Liars(RelayMisbehaviour::Replay),
        Scenario::Liars(RelayMisbehaviour::Invent),
        Scenario::Restart,
        Scenario::Forget,
        Scenario::Recorded(LoadMix::Rest),
        Scenario::Recorded(LoadMix::TenthBusy),
        Scenario::Recorded(LoadMix::Busy),
        Scenario::Recorded(LoadMix::Mixed),
        Scenario::Delayed,
        Scenario::OverloadedPartition,
        Scenario::OverloadedRestart,
    ];

    /// Name for tables, baselines and the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Scenario::Join => "join",
            Scenario::Storm => "join storm",
            Scenario::Idle => "idle",
            Scenario::One => "one sender",
            Scenario::Rotating => "rotating senders",
            Scenario::All => "all senders",
            Scenario::Wan => "all senders on a WAN",
            Scenario::Churn => "churn 1 %/min",
            Scenario::Crash => "crash",
            Scenario::PowerLoss => "power loss",
            Scenario::Flap => "flapping links",
            Scenario::Silence => "silent links",
            Scenario::Partition => "partition",
            Scenario::Slow => "slow peer",
            Scenario::Liars(RelayMisbehaviour::Drop) => "relays that drop",
            Scenario::Liars(RelayMisbehaviour::Corrupt) => "relays that corrupt",
            Scenario::Liars(RelayMisbehaviour::Forge) => "relays that forge",
            Scenario::Liars(RelayMisbehaviour::Replay) => "relays that replay",
            Scenario::Liars(RelayMisbehaviour::Invent) => "relays that invent",
            Scenario::Restart => "restart",
            Scenario::Forget => "forget",
            Scenario::Recorded(LoadMix::Rest) => "at rest",
            Scenario::Recorded(LoadMix::TenthBusy) => "a tenth busy",
            Scenario::Recorded(LoadMix::Busy) => "all busy",
            Scenario::Recorded(LoadMix::Mixed) => "mixed loads",
            Scenario::Delayed => "delayed changes",
            Scenario::OverloadedPartition => "overloaded partition",
            Scenario::OverloadedRestart => "overloaded restart",
        }
    }

    /// Settings of the simulation for this scenario.
    #[must_use]
    pub fn settings(self, hosts: u32, seed: u64) -> SimulationSettings {
        let facts = match self {
            // Every host stores the facts of every other host. With more than 20 hosts, the facts must be smaller to fit
            // into the memory of the test machine.
            Scenario::Join if hosts <= 20 => WorkloadFacts { keys: 40, value_bytes: 5_000, changed: 1 },
            Scenario::Join if hosts <= 200 => WorkloadFacts { keys: 40, value_bytes: 500, changed: 1 },
            _ if hosts <= 200 => WorkloadFacts { keys: 10, value_bytes: 700, changed: 2 },
            _ => WorkloadFacts { keys: 2, value_bytes: 640, changed: 2 },
        };
        let model = if self == Scenario::Wan { NetworkModel::wan() } else { NetworkModel::lan() };
        let forget_after = if self == Scenario::Forget { MINUTE } else { 10 * MINUTE };
        SimulationSettings { seed, hosts, model, facts, forget_after }
    }
}

/// Results of one scenario.
#[derive(Debug, Clone, PartialEq)]
pub struct ScenarioOutcome {
    /// The measurements.
    pub figures: Vec<ScenarioMeasurement>,
    /// Broken invariants. Empty if the run was correct.
    pub violations: Vec<String>,
    /// Number of events in the run. Two runs with the same seed have the same number.
    pub events: u64,
}
