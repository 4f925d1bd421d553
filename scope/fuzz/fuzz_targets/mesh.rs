//! Passes any bytes to a mesh, as frames of a neighbour. The neighbour has already sent a valid hello, and has assigned
//! handles to two origins. The mesh must accept each frame or disconnect. After each event, it must not send more bytes than
//! its send window plus one frame. It must not hold more data than its limits allow. In a star, it
//! must not dial, and must hold only the origins that its role allows.
//!
//! The first byte chooses one of the [`ROLES`]. The rest is a list of steps. Each step has three parts: the time that passes, in half seconds (one byte);
//! the length of a frame (two bytes, little-endian); the frame.
#![no_main]

use std::collections::VecDeque;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use gossip::mesh::{Config, Input, Mesh, Output, Role, Time, WINDOW_BYTES_MAX};
use gossip::wire::message::{Message, OriginHandle};
use gossip::wire::signing::{ClusterId, SIGNATURE_BYTES, SignatureScheme};
use gossip::wire::{FRAME_BYTES_MAX, decode, encode};
use gossip::{Epoch, OriginId, PeerId, ReplicaLimits, Version};
use libfuzzer_sys::fuzz_target;

const LOCAL: OriginId = OriginId { peer: PeerId::from_bytes([0; 32]), epoch: Epoch(1) };
const NEIGHBOUR: OriginId = OriginId { peer: PeerId::from_bytes([1; 32]), epoch: Epoch(1) };
const OTHER: OriginId = OriginId { peer: PeerId::from_bytes([2; 32]), epoch: Epoch(1) };

/// The role of the mesh, and that of its neighbour. On a service, [`OTHER`] is a publisher that has just left.
const ROLES: [(Role, Role); 5] = [
    (Role::Member, Role::Member),
    (Role::Service, Role::Publisher),
    (Role::Service, Role::Viewer),
    (Role::Publisher, Role::Service),
    (Role::Viewer, Role::Service),
];

const ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), 4030);

const START: Time = Duration::from_secs(1000);
const STEP_BYTES: usize = 3;

/// Small limits, so that the fuzzer reaches them.
const LIMITS: ReplicaLimits = ReplicaLimits {
    origins_max: 6,
    entries_per_origin_max: 8,
    tombstones_per_origin_max: 4,
    bytes_per_origin_max: 4096,
    bytes_max: 8192,
};

/// Maximum number of outputs after one event, in addition to one output for each byte of a received frame.
const OUTPUTS_MAX: usize = 64;

/// Maximum number of further events that one event causes, such as sent frames and failed dials.
const EVENTS_MAX: usize = 10_000;

/// Signatures of zeros, because a fuzzer cannot find real signatures.
#[derive(Debug)]
struct Zeros;

impl SignatureScheme for Zeros {
    fn sign(&self, _: &[u8]) -> [u8; SIGNATURE_BYTES] {
        [0; SIGNATURE_BYTES]
    }

    fn verify(&self, _: PeerId, _: &[u8], signature: &[u8; SIGNATURE_BYTES]) -> bool {
        *signature == [0; SIGNATURE_BYTES]
    }
}

fuzz_target!(|input: &[u8]| {
    let Some((roles, steps)) = input.split_first() else { return };
    let (role, neighbour) = ROLES[usize::from(*roles) % ROLES.len()];
    let mut now = START;
    let mut mesh = mesh(role, LOCAL);
    if role == Role::Service {
        visit_of_other_publisher(&mut mesh);
    }
    let up = match neighbour {
        Role::Publisher => Input::PublisherUp { peer: NEIGHBOUR.peer, address: ADDRESS },
        _ => Input::Up { peer: NEIGHBOUR.peer, address: ADDRESS, dialed: false },
    };
    let handle = |mesh: &mut Mesh, now, event| handle(mesh, (role, neighbour), now, event);
    let first = Input::Received { from: NEIGHBOUR.peer, frame: first_frame().into() };
    let mut is_up = handle(&mut mesh, now, up) && handle(&mut mesh, now, first);
    assert!(is_up);
    let mut rest = steps;
    while is_up && let Some((&[halves, low, high], more)) = rest.split_first_chunk::<STEP_BYTES>() {
        let (frame, more) = more.split_at(more.len().min(u16::from_le_bytes([low, high]).into()));
        rest = more;
        now += Duration::from_millis(500) * u32::from(halves);
        let received = Input::Received { from: NEIGHBOUR.peer, frame: frame.to_vec().into() };
        is_up = handle(&mut mesh, now, Input::Tick) && handle(&mut mesh, now, received);
        assert!(mesh.replica().bytes() <= LIMITS.bytes_max);
        assert!(mesh.replica().origins().len() <= LIMITS.origins_max);
    }
});

fn mesh(role: Role, origin: OriginId) -> Mesh {
    let config = Config {
        role,
        cluster: ClusterId::OPEN,
        agent: "scope/0".to_owned(),
        addresses: Vec::new(),
        limits: LIMITS,
        forget_after: Duration::from_secs(60),
    };
    Mesh::new(config, origin, Arc::new(Zeros), [9; 32], START)
}

/// Connects the publisher [`OTHER`] until the service has its origin.
fn visit_of_other_publisher(service: &mut Mesh) {
    let pass_frames = |from: &mut Mesh, to: &mut Mesh| {
        while let Some(output) = from.poll_output() {
            if let Output::Send { frame, .. } = output {
                to.handle(START, Input::Received { from: from.origin().peer, frame });
            }
        }
    };
    let mut publisher = mesh(Role::Publisher, OTHER);
    publisher.handle(START, Input::Up { peer: LOCAL.peer, address: ADDRESS, dialed: true });
    service.handle(START, Input::PublisherUp { peer: OTHER.peer, address: ADDRESS });
    for _ in 0..2 {
        pass_frames(&mut publisher, service);
        pass_frames(service, &mut publisher);
    }
    service.handle(START, Input::Down { peer: OTHER.peer });
}

fn first_frame() -> Vec<u8> {
    let name = |handle, origin, version| Message::Name { handle: OriginHandle(handle), origin, version, silent_ms: 0 };
    let messages =
        [Message::Hello { origin: NEIGHBOUR, keep: true }, name(0, NEIGHBOUR, Version(3)), name(1, OTHER, Version(3))];
    let mut frame = Vec::new();
    messages.iter().for_each(|message| encode(message, &mut frame));
    frame
}

/// Passes an event to the mesh, and then all events that follow from it. Each sent frame is reported as written, and each dial fails.
/// Returns whether the link is still up.
fn handle(mesh: &mut Mesh, (role, neighbour): (Role, Role), now: Time, event: Input) -> bool {
    let mut events = VecDeque::from([event]);
    let mut is_up = true;
    for _ in 0..EVENTS_MAX {
        let Some(event) = events.pop_front() else {
            return is_up;
        };
        let outputs_max = OUTPUTS_MAX + if let Input::Received { frame, .. } = &event { frame.len() } else { 0 };
        mesh.handle(now, event);
        let mut outputs = 0;
        let mut sent = 0;
        while let Some(output) = mesh.poll_output() {
            outputs += 1;
            match output {
                Output::Send { to, frame } => {
                    assert!(is_up && to == NEIGHBOUR.peer && frame.len() <= FRAME_BYTES_MAX);
                    if neighbour == Role::Publisher {
                        let is_about_others =
                            |message| matches!(message, Ok(Message::Name { origin, .. }) if origin.peer != to);
                        assert!(!decode(frame.clone()).any(is_about_others));
                    }
                    sent += frame.len();
                    events.push_back(Input::Sent { to, bytes: frame.len() });
                }
                Output::Dial { peer, addresses } => {
                    assert_eq!(role, Role::Member);
                    events.push_back(Input::DialFailed { peer, addresses, itself: false });
                }
                Output::Disconnect { peer, .. } => {
                    assert_eq!(peer, NEIGHBOUR.peer);
                    is_up = false;
                }
                Output::Superseded { epoch, .. } => {
                    if let Some(next) = epoch.0.checked_add(1) {
                        mesh.restart(now, Epoch(next));
                    }
                }
                Output::Changed { interval, .. } => match role {
                    Role::Member | Role::Viewer => {}
                    _ => assert!(neighbour == Role::Publisher && interval.origin().peer == NEIGHBOUR.peer),
                },
                Output::Life { .. } | Output::Forgotten { .. } => {}
            }
        }
        assert!(outputs <= outputs_max, "{outputs} outputs");
        assert!(sent <= WINDOW_BYTES_MAX + FRAME_BYTES_MAX, "{sent} bytes at once");
    }
    panic!("one event causes an endless series of events");
}
