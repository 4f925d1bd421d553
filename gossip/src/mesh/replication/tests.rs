use super::*;
use crate::mesh::ProtocolViolation;
use crate::mesh::state::peer_table::PeerEntry;
use crate::mesh::trees::Delivery;
use crate::wire::signing::Ed25519;

const RELAY: PeerIndex = PeerIndex(1);
const WRITER: PeerIndex = PeerIndex(2);

struct Peer {
    replication: Replication,
    cx: Context,
}

impl Peer {
    fn new() -> Peer {
        let key = libp2p_identity::Keypair::generate_ed25519();
        let origin = OriginId { peer: PeerId::try_from(key.public()).unwrap(), epoch: Epoch(1) };
        let config = Config {
            role: crate::mesh::Role::Member,
            cluster: ClusterId::OPEN,
            agent: String::new(),
            addresses: Vec::new(),
            limits: ReplicaLimits::default(),
            forget_after: Duration::MAX,
        };
        let mut cx = Context::for_test(1, 1);
        cx.peers[LOCAL_PEER].id = origin.peer;
        Peer { replication: Replication::new(cx.now, &config, origin, Arc::new(Ed25519::try_from(&key).unwrap())), cx }
    }

    fn reader_of(writer: &Peer) -> Peer {
        let mut reader = Peer::new();
        let entry = PeerEntry::new(writer.replication.origin().peer, Time::ZERO, [192, 0, 2, 1].into());
        reader.replication.assign(reader.cx.peers.add(entry));
        reader
    }

    fn write(&mut self, key: &[u8], bytes: usize) {
        let change = (EntryKey::new(key).unwrap(), Some(Bytes::from(vec![7; bytes])));
        self.replication.write(&mut self.cx, [change]).unwrap();
    }

    /// The response to the next request of the reader.
    fn respond(&mut self, reader: &Peer) -> Push {
        let from = reader.replication.position(&reader.cx.peers, WRITER);
        let (head, span, payload) =
            self.replication.interval_since(Time::ZERO, &self.cx.peers, LOCAL_PEER, from).unwrap();
        Push { via: RELAY, ix: WRITER, epoch: Epoch(1), head, span, payload, is_allowed: true, is_response: true }
    }

    fn take(&mut self, push: &Push) -> Result<Delivery, ProtocolViolation> {
        Ok(match self.replication.receive(&mut self.cx, push)? {
            Reception::Complete(mut whole) => {
                match self.replication.apply(&mut self.cx, &mut whole, push.is_response)? {
                    Attempt::Applied => Delivery::Applied,
                    Attempt::NoRoom(_) => Delivery::AboveLimit,
                    Attempt::Dropped(delivery) => delivery,
                }
            }
            Reception::Part => Delivery::Incomplete,
            Reception::Dropped(delivery) => delivery,
        })
    }
}

#[test]
fn a_push_is_applied_once_and_only_with_a_valid_signature() {
    let mut writer = Peer::new();
    let mut reader = Peer::reader_of(&writer);
    writer.write(b"a", 10);
    let push = writer.respond(&reader);
    let mut forged = writer.respond(&reader);
    forged.head.signature[0] ^= 1;
    let outcomes = [&forged, &push, &push].map(|push| reader.take(push));
    assert_eq!(outcomes, [Err(ProtocolViolation::Forged), Ok(Delivery::Applied), Ok(Delivery::Duplicate)]);
    assert_eq!(reader.cx.peers[WRITER].held_version, writer.cx.peers[LOCAL_PEER].held_version);
}

#[test]
fn only_requested_parts_are_collected() {
    let mut writer = Peer::new();
    let mut reader = Peer::reader_of(&writer);
    (0..20).for_each(|number| writer.write(&[b'a', number], INTERVAL_BYTES / 15));
    assert_eq!(reader.take(&Push { is_response: false, ..writer.respond(&reader) }), Ok(Delivery::UnrequestedPart));
    assert_eq!(reader.replication.total_bytes(), Peer::new().replication.total_bytes());
    assert_eq!(reader.take(&writer.respond(&reader)), Ok(Delivery::Incomplete));
    assert_eq!(reader.take(&writer.respond(&reader)), Ok(Delivery::Applied));
}

#[test]
fn a_repeated_part_does_not_disturb_the_transfer() {
    let mut writer = Peer::new();
    let mut reader = Peer::reader_of(&writer);
    (0..40).for_each(|number| writer.write(&[b'a', number], INTERVAL_BYTES / 15));
    assert_eq!(reader.take(&writer.respond(&reader)), Ok(Delivery::Incomplete));
    let second = writer.respond(&reader);
    assert_eq!([(); 2].map(|()| reader.take(&second)), [Ok(Delivery::Incomplete), Ok(Delivery::RepeatedPart)]);
    assert_eq!(reader.take(&writer.respond(&reader)), Ok(Delivery::Applied));
}

#[test]
fn a_forgotten_origin_returns_with_a_snapshot_in_parts() {
    let mut writer = Peer::new();
    let mut reader = Peer::reader_of(&writer);
    (0..20).for_each(|number| writer.write(&[b'a', number], INTERVAL_BYTES / 15));
    for round in 0..2 {
        let deliveries = [(); 2].map(|()| reader.take(&writer.respond(&reader)));
        assert_eq!(deliveries, [Ok(Delivery::Incomplete), Ok(Delivery::Applied)]);
        reader.replication.forget(&mut reader.cx, WRITER);
        assert_eq!(reader.take(&writer.respond(&reader)), Ok(Delivery::Duplicate));
        writer.write(&[b'b', round], 10);
    }
}

#[test]
fn only_requested_mismatches_lead_to_a_request_for_a_snapshot() {
    for (is_response, want) in [(true, Version::ZERO), (false, Version(1))] {
        let mut writer = Peer::new();
        let mut reader = Peer::reader_of(&writer);
        writer.write(b"a", 10);
        reader.take(&writer.respond(&reader)).unwrap();
        writer.write(b"b", 10);
        let push = Push { is_response, payload: wire::encode_payload(&[]), ..writer.respond(&reader) };
        assert_eq!([(); 2].map(|()| reader.take(&push)), [Ok(Delivery::Mismatch); 2]);
        assert_eq!(reader.replication.position(&reader.cx.peers, WRITER).version, want);
    }
}
