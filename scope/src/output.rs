//! Text for terminals: tables, sizes, ages, prompts, and the escaping of untrusted text.

pub(crate) mod confirm;
pub(crate) mod json;
pub(crate) mod shell;
pub(crate) mod stdout;
pub(crate) mod table;
