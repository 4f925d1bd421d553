//! Reads CBOR (RFC 8949) for serde. Unlike the CBOR libraries, it knows the codes of our [`dictionary`]. It also compares the name
//! of a field without a check for valid UTF-8.
//!
//! It reads the types that facts and metrics contain. Floats, tags and integers below `i64::MIN` are valid only in values that are
//! skipped. Strings must declare their length. The tests of [`codec`](super) compare the results with those of `ciborium`.

use std::fmt;

use serde::de::{self, DeserializeOwned, DeserializeSeed, Visitor};
use serde::forward_to_deserialize_any;

use super::dictionary;

/// Maximum nesting of maps, arrays and tags. Our own facts need six levels.
const DEPTH_MAX: usize = 16;

// The major types (section 3.1).
const UNSIGNED: u8 = 0;
const NEGATIVE: u8 = 1;
const BYTES: u8 = 2;
const TEXT: u8 = 3;
const ARRAY: u8 = 4;
const MAP: u8 = 5;
const TAG: u8 = 6;

// Initial bytes of the major type 7 (section 3.3).
const FALSE: u8 = 0xf4;
const TRUE: u8 = 0xf5;
const NULL: u8 = 0xf6;
const BREAK: u8 = 0xff;

/// The additional information of an array or a map that ends with [`BREAK`].
const INDEFINITE: u8 = 31;

/// Why bytes are not the expected value. The text is behind one pointer, so that results stay small.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct CborError(#[expect(clippy::box_collection, reason = "a `String` has three words")] Box<String>);

impl de::Error for CborError {
    #[cold]
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self(Box::new(message.to_string()))
    }
}

type Result<T> = std::result::Result<T, CborError>;

#[cold]
fn fail<T>(message: &str) -> Result<T> {
    Err(de::Error::custom(message))
}

/// Decodes one value that fills `bytes`.
pub(super) fn from_slice<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    let mut decoder = Decoder { rest: bytes, depth: 0 };
    let value = T::deserialize(&mut decoder)?;
    if decoder.rest.is_empty() { Ok(value) } else { fail("further bytes follow the value") }
}

/// Takes the next item from `bytes`, without the items that are nested in it. Returns its bytes, and its content if it is a text.
pub(super) fn split_item<'a>(bytes: &mut &'a [u8]) -> Result<(&'a [u8], Option<&'a [u8]>)> {
    let mut decoder = Decoder { rest: bytes, depth: 0 };
    let initial = decoder.peek()?;
    let text = match initial >> 5 {
        TEXT => Some(decoder.string(TEXT)?),
        BYTES => decoder.string(BYTES).map(|_| None)?,
        _ if initial & INDEFINITE == INDEFINITE => decoder.take(1).map(|_| None)?,
        major => decoder.head(major).map(|_| None)?,
    };
    let item = &bytes[..bytes.len() - decoder.rest.len()];
    *bytes = decoder.rest;
    Ok((item, text))
}

struct Decoder<'de> {
    rest: &'de [u8],
    depth: usize,
}

impl<'de> Decoder<'de> {
    #[inline]
    fn peek(&self) -> Result<u8> {
        self.rest.first().copied().map_or_else(|| fail("the bytes end too early"), Ok)
    }

    /// Takes the next byte if it is this one.
    #[inline]
    fn take_if(&mut self, byte: u8) -> bool {
        self.rest.strip_prefix(&[byte]).map(|rest| self.rest = rest).is_some()
    }

    #[inline]
    fn take(&mut self, length: u64) -> Result<&'de [u8]> {
        let taken = usize::try_from(length).ok().and_then(|length| self.rest.split_off(..length));
        taken.map_or_else(|| fail("the bytes end too early"), Ok)
    }

    /// Reads the head of an item of this major type. Returns its argument: a number, a length or the bits of a float.
    #[inline]
    fn head(&mut self, major: u8) -> Result<u64> {
        let information = self.peek()? ^ major << 5;
        self.rest = &self.rest[1..];
        if information < 24 { Ok(information.into()) } else { self.long_argument(information) }
    }

    fn long_argument(&mut self, information: u8) -> Result<u64> {
        match information {
            24..28 => {
                Ok(self.take(1 << (information - 24))?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
            }
            28..32 => fail("an item has no valid length"),
            _ => fail("an item has another type than expected"),
        }
    }

    #[inline]
    fn string(&mut self, major: u8) -> Result<&'de [u8]> {
        let length = self.head(major)?;
        self.take(length)
    }

    /// Takes the next item if it is the code of a word.
    #[inline(always)]
    fn word(&mut self) -> Option<&'static str> {
        let (word, rest) = dictionary::split_word(self.rest)?;
        self.rest = rest;
        Some(word)
    }

    /// Reads an array or a map. `read` must read all its elements.
    #[inline]
    fn collection<T>(&mut self, major: u8, read: impl FnOnce(&mut Elements<'_, 'de>) -> Result<T>) -> Result<T> {
        let left = if self.take_if(major << 5 | INDEFINITE) { None } else { Some(self.head(major)?) };
        self.nested(|decoder| {
            let mut elements = Elements { decoder, left };
            let value = read(&mut elements)?;
            if elements.advance() { fail("a list has more elements than expected") } else { Ok(value) }
        })
    }

    #[inline]
    fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.depth == DEPTH_MAX {
            return fail("the value is nested too deeply");
        }
        self.depth += 1;
        let value = read(self);
        self.depth -= 1;
        value
    }

    fn skip(&mut self) -> Result<()> {
        match self.peek()? >> 5 {
            major @ (BYTES | TEXT) => self.string(major).map(drop),
            major @ (ARRAY | MAP) => self.collection(major, |elements| {
                while elements.advance() {
                    elements.decoder.skip()?;
                    if major == MAP {
                        elements.decoder.skip()?;
                    }
                }
                Ok(())
            }),
            TAG => self.head(TAG).and_then(|_| self.nested(Self::skip)),
            major => self.head(major).map(drop),
        }
    }
}

/// Defines methods of [`de::Deserializer`] that call another method.
macro_rules! forward {
    ($target:ident: $($method:ident($($ignored:ty),*))*) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, $(_: $ignored,)* visitor: V) -> Result<V::Value> {
            self.$target(visitor)
        }
    )*};
}

impl<'de> de::Deserializer<'de> for &mut Decoder<'de> {
    type Error = CborError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if let Some(word) = self.word() {
            return visitor.visit_borrowed_str(word);
        }
        match self.peek()? >> 5 {
            UNSIGNED => self.deserialize_u64(visitor),
            NEGATIVE => match i64::try_from(self.head(NEGATIVE)?) {
                Ok(number) => visitor.visit_i64(-1 - number),
                Err(_) => fail("a number is too small"),
            },
            BYTES => visitor.visit_borrowed_bytes(self.string(BYTES)?),
            TEXT => self.deserialize_str(visitor),
            ARRAY => self.deserialize_seq(visitor),
            MAP => self.deserialize_map(visitor),
            _ if self.take_if(FALSE) => visitor.visit_bool(false),
            _ if self.take_if(TRUE) => visitor.visit_bool(true),
            _ if self.take_if(NULL) => visitor.visit_unit(),
            _ => fail("an item has an unknown type"),
        }
    }

    #[inline]
    fn deserialize_u64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_u64(self.head(UNSIGNED)?)
    }

    #[inline]
    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_borrowed_str(match self.word() {
            Some(word) => word,
            None => std::str::from_utf8(self.string(TEXT)?).map_err(<CborError as de::Error>::custom)?,
        })
    }

    #[inline]
    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_borrowed_bytes(match self.word() {
            Some(word) => word.as_bytes(),
            None => self.string(TEXT)?,
        })
    }

    #[inline]
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.take_if(NULL) { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    #[inline]
    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    #[inline]
    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.collection(ARRAY, |elements| visitor.visit_seq(elements))
    }

    #[inline]
    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.collection(MAP, |elements| visitor.visit_map(elements))
    }

    /// A variant is its name, or a map from its name to its value.
    #[inline]
    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value> {
        if self.take_if(MAP << 5 | 1) {
            self.nested(|decoder| visitor.visit_enum(Variant { decoder, has_value: true }))
        } else {
            visitor.visit_enum(Variant { decoder: self, has_value: false })
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.skip().and_then(|()| visitor.visit_unit())
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    forward!(deserialize_u64: deserialize_u8() deserialize_u16() deserialize_u32());
    forward!(deserialize_str: deserialize_string() deserialize_char());
    forward!(deserialize_seq: deserialize_tuple(usize) deserialize_tuple_struct(&str, usize));
    forward!(deserialize_map: deserialize_struct(&str, &[&str]));
    forward_to_deserialize_any!(bool i8 i16 i32 i64 f32 f64 bytes byte_buf unit unit_struct);
}

/// The elements of an array, or the pairs of a map.
struct Elements<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    /// `None` until the end if the length is indefinite.
    left: Option<u64>,
}

impl<'de> Elements<'_, 'de> {
    /// Returns whether another element follows. The caller must read it.
    #[inline]
    fn advance(&mut self) -> bool {
        match &mut self.left {
            Some(0) => return false,
            Some(left) => *left -= 1,
            None if self.decoder.take_if(BREAK) => {
                self.left = Some(0);
                return false;
            }
            None => {}
        }
        true
    }
}

impl<'de> de::SeqAccess<'de> for Elements<'_, 'de> {
    type Error = CborError;

    #[inline]
    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        self.advance().then(|| seed.deserialize(&mut *self.decoder)).transpose()
    }

    /// Each element takes at least one byte. So a false length cannot reserve room for more elements than the input has bytes.
    fn size_hint(&self) -> Option<usize> {
        Some(usize::try_from(self.left?).ok()?.min(self.decoder.rest.len()))
    }
}

impl<'de> de::MapAccess<'de> for Elements<'_, 'de> {
    type Error = CborError;

    #[inline]
    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>> {
        de::SeqAccess::next_element_seed(self, seed)
    }

    #[inline]
    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value> {
        seed.deserialize(&mut *self.decoder)
    }
}

struct Variant<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    has_value: bool,
}

impl<'a, 'de> Variant<'a, 'de> {
    #[inline]
    fn value(self) -> Result<&'a mut Decoder<'de>> {
        if self.has_value { Ok(self.decoder) } else { fail("a variant has no value") }
    }
}

impl<'de> de::EnumAccess<'de> for Variant<'_, 'de> {
    type Error = CborError;
    type Variant = Self;

    #[inline]
    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self)> {
        Ok((seed.deserialize(&mut *self.decoder)?, self))
    }
}

impl<'de> de::VariantAccess<'de> for Variant<'_, 'de> {
    type Error = CborError;

    /// A variant of a newer peer is read as the variant for unknown names, and it can have a value.
    #[inline]
    fn unit_variant(self) -> Result<()> {
        if self.has_value { self.decoder.skip() } else { Ok(()) }
    }

    #[inline]
    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value> {
        seed.deserialize(self.value()?)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value> {
        de::Deserializer::deserialize_seq(self.value()?, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, _: &[&str], visitor: V) -> Result<V::Value> {
        de::Deserializer::deserialize_map(self.value()?, visitor)
    }
}

#[cfg(test)]
mod tests {
    use serde::de::IgnoredAny;

    use super::*;

    fn bytes(hex: &str) -> Vec<u8> {
        let digits = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hexadecimal digits");
        (0..hex.len()).step_by(2).map(digits).collect()
    }

    fn read<T: DeserializeOwned>(hex: &str) -> Option<T> {
        from_slice(&bytes(hex)).ok()
    }

    #[test]
    fn numbers_are_read_in_every_length() {
        let cases = [
            ("17", Some(23)),
            ("1818", Some(24)),
            ("190100", Some(256)),
            ("1a00010000", Some(1 << 16)),
            ("1b7fffffffffffffff", Some(i64::MAX)),
            ("20", Some(-1)),
            ("3b7fffffffffffffff", Some(i64::MIN)),
            ("1b8000000000000000", None),
            ("3b8000000000000000", None),
            ("1c", None),
        ];
        for (hex, want) in cases {
            assert_eq!(read::<i64>(hex), want, "{hex}");
        }
        assert_eq!([read::<u8>("18ff"), read("190100"), read("20")], [Some(255), None, None]);
    }

    #[test]
    fn a_list_has_exactly_its_elements() {
        let cases = [
            ("820102", Some((1, 2))),
            ("9f0102ff", Some((1, 2))),
            ("8101", None),
            ("83010203", None),
            ("9f010203ff", None),
            ("9f0102", None),
        ];
        for (hex, want) in cases {
            assert_eq!(read::<(u8, u8)>(hex), want, "{hex}");
        }
        assert_eq!(read::<Vec<u64>>("9bffffffffffffffff01"), None);
    }

    #[test]
    fn text_must_be_utf8_and_have_a_length() {
        let cases =
            [("62c3a4", Some("ä")), ("61ff", None), ("4161", None), ("7f6161ff", None), ("7bffffffffffffffff", None)];
        for (hex, want) in cases {
            assert_eq!(read::<String>(hex).as_deref(), want, "{hex}");
        }
    }

    #[test]
    fn values_of_all_types_are_skipped_unless_they_are_nested_too_deeply() {
        for hex in ["3bffffffffffffffff", "f93c00", "f7", "c11a00010000", "4100", "bf616180ff", "a1019f02ff"] {
            assert!(read::<IgnoredAny>(hex).is_some(), "{hex}");
        }
        for hex in ["", "ff", "a101", "bf01ff", "c1"] {
            assert!(read::<IgnoredAny>(hex).is_none(), "{hex}");
        }
        for level in ["81", "c1", "a100"] {
            let nested = |depth| read::<IgnoredAny>(&(level.repeat(depth) + "00")).is_some();
            assert_eq!([DEPTH_MAX, DEPTH_MAX + 1, 100_000].map(nested), [true, false, false], "{level}");
        }
    }
}
