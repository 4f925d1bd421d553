//! The declarations of `requests/shared.h`, which `build.rs` has translated.
#![expect(dead_code, reason = "some constants are only for the C code")]

macro_rules! shared_struct {
    ($name:ident $($field:ident: $kind:ty,)*) => {
        #[repr(C)]
        #[derive(Clone, Copy, PartialEq, Eq, Hash)]
        pub(super) struct $name {
            $(pub(super) $field: $kind,)*
        }

        const _: () = assert!(size_of::<$name>() == 0 $(+ size_of::<$kind>())*, "the struct has padding");

        // SAFETY: it consists of integers, and has no padding.
        unsafe impl aya::Pod for $name {}
    };
}

macro_rules! shared_enum {
    ($($constant:item)*) => { $($constant)* };
}

include!(concat!(env!("OUT_DIR"), "/shared.rs"));
