//! Decodes any bytes as a frame. The result must be messages or an error. Decoded messages must be the same after encoding
//! and decoding.
#![no_main]

use bytes::Bytes;
use gossip::wire::message::Message;
use gossip::wire::{MessageByteCounts, decode, encode};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|frame: &[u8]| {
    let messages: Vec<Message> = decode(Bytes::copy_from_slice(frame)).map_while(Result::ok).collect();
    let mut again = Vec::new();
    let mut classes = MessageByteCounts::default();
    for message in &messages {
        encode(message, &mut again);
        classes += MessageByteCounts::of(message);
    }
    assert_eq!(classes.total(), again.len());
    let decoded: Result<Vec<Message>, _> = decode(again.into()).collect();
    assert_eq!(decoded.as_ref(), Ok(&messages));
});
