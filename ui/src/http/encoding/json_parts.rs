//! Serializes a document in parts, so that its whole text is never in memory.

use std::io::{self, Write};

use serde::Serialize;

/// Calls `take` for each part of the text, in order. Each part has `part_bytes` bytes, except the last one. No part is empty.
pub(crate) fn for_each_part(document: &impl Serialize, part_bytes: usize, take: &mut dyn FnMut(&[u8])) {
    let mut writer = PartWriter { part: Vec::new(), part_bytes, take };
    serde_json::to_writer(&mut writer, document).expect("plain data with string keys can be serialized");
    writer.end_part();
}

struct PartWriter<'a> {
    part: Vec<u8>,
    part_bytes: usize,
    take: &'a mut dyn FnMut(&[u8]),
}

impl PartWriter<'_> {
    fn end_part(&mut self) {
        if !self.part.is_empty() {
            (self.take)(&self.part);
            self.part.clear();
        }
    }
}

impl Write for PartWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = bytes.len().min(self.part_bytes - self.part.len());
        self.part.extend_from_slice(&bytes[..taken]);
        if self.part.len() == self.part_bytes {
            self.end_part();
        }
        Ok(taken)
    }

    /// Most writes of JSON have a few bytes.
    #[inline]
    fn write_all(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while self.part.len() + bytes.len() >= self.part_bytes {
            bytes = &bytes[self.write(bytes)?..];
        }
        self.part.extend_from_slice(bytes);
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
