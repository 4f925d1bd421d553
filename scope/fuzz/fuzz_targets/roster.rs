//! Decodes any bytes as a peer record. The result must be a record within its limits, or an error.
#![no_main]

use gossip::wire::peer_record::{ADDRESSES_MAX, AGENT_BYTES_MAX, PeerRecord};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|entry: &[u8]| {
    let Ok(roster) = PeerRecord::decode(entry) else {
        return;
    };
    assert!(roster.agent.len() <= AGENT_BYTES_MAX && roster.addresses.len() <= ADDRESSES_MAX);
    assert_eq!(PeerRecord::decode(&roster.encode()), Ok(roster));
});
