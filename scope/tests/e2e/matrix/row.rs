//! A row of the matrix, as data. It consists of a world (hosts, containers and processes), a function that runs after
//! the peers have started, and the edges that are expected in each mode. The tests and the table in `docs/reference/connections.md` use
//! the same rows.

use testkit::hosts::lab::Lab;

use super::mode::Mode;
use super::world::World;

/// An edge, as the names of its client and its server. In the containers view, a name is the name of a container, or
/// `host/uncontained` for all processes outside containers. In the processes view, a name is `container/process` or
/// `host/process`. In both views, machines without a peer have the name `The Internet` or `Unknown hosts`.
pub(super) type Edge = (&'static str, &'static str);

/// A scenario that is tested in every mode.
pub(super) struct Row {
    pub(super) world: fn(&Lab) -> World,
    /// Runs in each mode after the peers have started.
    pub(super) once_launched: fn(&mut World),
    /// All edges of the scenario.
    pub(super) cases: &'static [Case],
}

/// A line of the table: one kind of connection and its edges.
pub(super) struct Case {
    /// Description in the table.
    pub(super) what: &'static str,
    /// The edges in the containers view with pseudo nodes.
    pub(super) edges: &'static [Edge],
    /// The edges in the processes view.
    pub(super) processes: Processes,
    /// The expected result for each mode of [`Mode::ALL`].
    pub(super) expected: [Expect; 4],
}

/// The edges of a case in the processes view, for the modes in which the map shows the case. For the other modes, see
/// [`Expect::Unseen`].
#[derive(Clone, Copy)]
pub(super) enum Processes {
    /// The map has all of these edges.
    Exactly(&'static [Edge]),
    /// With eBPF, the map has all of these edges, because eBPF reports the process of each connection. Without eBPF, the
    /// edges are optional, because a connection may end before the peer can find its process.
    ByEbpf(&'static [Edge]),
    /// These edges are optional, because connection tracking does not know the process.
    Perhaps(&'static [Edge]),
}

/// The expected result of a case in one mode.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Expect {
    /// The map has the edges, and both ends report them.
    Confirmed,
    /// The map has the edges, but only one end reports them.
    OneSided { because: &'static str },
    /// The map does not have the edges.
    Unseen {
        because: &'static str,
        /// The edges that the map has instead, in the containers view and in the processes view.
        instead: [&'static [Edge]; 2],
    },
}

/// The expected results of a case that both ends report in every mode.
pub(super) const CONFIRMED: [Expect; 4] = [Expect::Confirmed; 4];

impl Row {
    /// A row in which nothing happens after the peers have started.
    pub(super) const fn still(world: fn(&Lab) -> World, cases: &'static [Case]) -> Self {
        Self { world, once_launched: |_| {}, cases }
    }
}

impl Case {
    pub(super) fn expect(&self, mode: Mode) -> Expect {
        self.expected[mode as usize]
    }

    /// The expected edges of the containers view in a mode.
    pub(super) fn seen(&self, mode: Mode) -> &'static [Edge] {
        match self.expect(mode) {
            Expect::Confirmed | Expect::OneSided { .. } => self.edges,
            Expect::Unseen { instead: [containers, _], .. } => containers,
        }
    }

    /// The required and the optional edges of the processes view in a mode.
    pub(super) fn processes(&self, mode: Mode) -> (&'static [Edge], &'static [Edge]) {
        match (self.expect(mode), self.processes) {
            (Expect::Unseen { instead: [_, processes], .. }, _) => match (mode, self.expect(Mode::NoConntrack)) {
                // A scan can find a short connection while it is open. It then shows the edge that eBPF shows always.
                (Mode::Bare, Expect::Unseen { instead: [_, by_ebpf], .. }) => (processes, by_ebpf),
                _ => (processes, &[]),
            },
            (_, Processes::Exactly(edges)) => (edges, &[]),
            (_, Processes::ByEbpf(edges)) if mode.has_ebpf() => (edges, &[]),
            (_, Processes::ByEbpf(edges) | Processes::Perhaps(edges)) => (&[], edges),
        }
    }
}
