//! Reads and writes a settings file. It has the format of `EnvironmentFile=` in systemd.exec(5). Comments stay when a value changes.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use anyhow::{Context, Result, anyhow, bail};
use node::state_dir::StateDir;

use super::{MEMBERSHIP, PREFIX, SYSTEM_FILE};
use crate::secret_file;

/// Name of the file in a state directory.
const NAME: &str = "settings";

/// In double quotes, a backslash escapes only these characters.
const ESCAPED: [char; 4] = ['"', '\\', '$', '`'];

/// The content of a settings file. A missing file is empty.
#[derive(Clone, Default)]
pub(crate) struct SettingsFile {
    pub(crate) path: PathBuf,
    entries: Vec<Entry>,
}

/// A line, or several if a value continues.
#[derive(Clone)]
struct Entry {
    text: String,
    /// The number of its first line when the file was read, from 1. A new entry has 0.
    line: usize,
    /// The name and the value, or why the text cannot be understood. `None` for a comment.
    assignment: Option<Result<(String, String), &'static str>>,
}

impl Entry {
    fn variable(&self) -> Option<(&str, &str)> {
        let (name, value) = self.assignment.as_ref()?.as_ref().ok()?;
        Some((name, value))
    }
}

impl SettingsFile {
    pub(crate) fn read(path: PathBuf) -> Result<Self> {
        let text = match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound && !path.is_symlink() => Vec::new(),
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                bail!("no permission to read {}: use `sudo scope`", path.display())
            }
            read => read.with_context(|| format!("cannot read the settings in {}", path.display()))?,
        };
        Ok(Self { path, entries: parse(&String::from_utf8_lossy(&text)) })
    }

    pub(super) fn in_state_dir(state_dir: &Path) -> Result<Self> {
        let path = std::path::absolute(state_dir.join(NAME))?;
        // If other users can change the directory, the peer refuses it with the reason.
        let is_usable = StateDir::open(state_dir).is_ok() && path.symlink_metadata().is_ok();
        if is_usable { Self::read(path) } else { Ok(Self { path, entries: Vec::new() }) }
    }

    /// Whether it belongs to the peer of the host.
    pub(crate) fn is_of_system(&self) -> bool {
        self.path == Path::new(SYSTEM_FILE)
    }

    /// If a name occurs twice, the last value counts.
    pub(crate) fn variables(&self) -> BTreeMap<&str, &str> {
        self.entries.iter().filter_map(Entry::variable).collect()
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.variables().get(name).copied()
    }

    /// All entries except the comments: `PATH:LINE`, and the name with the value. An error does not quote the line, which can be secret.
    pub(super) fn assignments(&self) -> impl Iterator<Item = (String, Result<(&str, &str)>)> {
        self.entries.iter().filter_map(|entry| {
            let assignment = match entry.assignment.as_ref()? {
                Ok((name, value)) => Ok((name.as_str(), value.as_str())),
                Err(reason) => Err(anyhow!(*reason)),
            };
            Some((format!("{}:{}", self.path.display(), entry.line), assignment))
        })
    }

    /// `PATH:LINE` of the value that counts.
    pub(super) fn place_of(&self, name: &str) -> String {
        let own = self.assignments().filter(|(_, assignment)| assignment.as_ref().is_ok_and(|(own, _)| *own == name));
        own.last().map_or_else(|| self.path.display().to_string(), |(place, _)| place)
    }

    pub(super) fn is_readable_by_others(&self) -> bool {
        self.path.metadata().is_ok_and(|file| secret_file::is_readable_by_others(file.mode()))
    }

    /// Keeps only the variables for whose name `keep` is true.
    pub(crate) fn retain(&mut self, keep: impl Fn(&str) -> bool) {
        self.entries.retain(|entry| entry.variable().is_none_or(|(name, _)| keep(name)));
    }

    pub(crate) fn set(&mut self, name: &str, value: &str) {
        let is_replaced = |other: &str| other == name || (MEMBERSHIP.contains(&name) && MEMBERSHIP.contains(&other));
        let place = self.entries.iter().position(|entry| entry.variable().is_some_and(|(other, _)| is_replaced(other)));
        self.retain(|other| !is_replaced(other));
        let assignment = Some(Ok((name.to_owned(), value.to_owned())));
        let entry = Entry { text: format!("{name}={}", quoted(value)), line: 0, assignment };
        self.entries.insert(place.unwrap_or(self.entries.len()), entry);
    }

    /// Replaces the file in one step. Only its owner can read the new one.
    pub(crate) fn write(&self) -> Result<()> {
        let path = fs::canonicalize(&self.path).unwrap_or_else(|_| self.path.clone());
        let (directory, name) =
            path.parent().zip(path.file_name()).context("choose a state directory with --state-dir")?;
        Ok(StateDir::create(directory)?.write(&name.to_string_lossy(), 0o600, self.to_string().as_bytes())?)
    }
}

/// Writes the text of the file, with its secrets.
impl fmt::Display for SettingsFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.entries.iter().try_for_each(|entry| writeln!(f, "{}", entry.text))
    }
}

fn is_comment(line: &str) -> bool {
    line.trim().is_empty() || line.trim().starts_with(['#', ';'])
}

fn parse(text: &str) -> Vec<Entry> {
    // Some editors add a byte order mark. For systemd, a carriage return ends a line too.
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\r', "\n");
    let mut text = text.as_str();
    let mut entries = Vec::new();
    let mut line = 1;
    while !text.is_empty() {
        let (first_line, other_lines) = text.split_once('\n').unwrap_or((text, ""));
        let (assignment, rest) = match (!is_comment(first_line)).then(|| assignment(text)) {
            Some(Ok((name, value, rest))) => (Some(Ok((name.to_owned(), value))), rest),
            Some(Err(reason)) => (Some(Err(reason)), other_lines),
            None => (None, other_lines),
        };
        let own = &text[..text.len() - rest.len()];
        entries.push(Entry { text: own.strip_suffix('\n').unwrap_or(own).to_owned(), line, assignment });
        line += own.matches('\n').count();
        text = rest;
    }
    entries
}

/// The name and the value at the beginning of a text, and the text after them.
///
/// systemd would take a comment or a further setting as a part of the value. Nobody means this, so both are errors.
fn assignment(text: &str) -> Result<(&str, String, &str), &'static str> {
    let (name, rest) = text.split_once('=').unwrap_or_default();
    let name = name.trim_matches([' ', '\t']).trim_start_matches("export ");
    if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
        return Err("write NAME=VALUE, or begin a comment with #");
    }
    let trimmed = rest.trim_start_matches([' ', '\t']);
    let mut letters = trimmed.chars();
    let mut quote = if trimmed.starts_with(['"', '\'']) { letters.next() } else { None };
    let mut value = String::new();
    loop {
        let follows_space = rest[..rest.len() - letters.as_str().len()].ends_with(char::is_whitespace);
        if begins_with_setting(letters.as_str()) {
            return Err("the value runs into another setting: check its quotes, and give each setting its own line");
        }
        match (letters.next(), quote) {
            (None, Some(_)) => return Err("the closing quote is missing"),
            (None | Some('\n'), None) => break,
            (letter, _) if letter == quote => quote = None,
            (Some('#'), None) if follows_space => {
                return Err("move the comment to its own line, or put a value that contains # in quotes");
            }
            (Some('\0' | char::REPLACEMENT_CHARACTER), _) => return Err("the value is not text in UTF-8"),
            (Some('\\'), None | Some('"')) => match letters.next().ok_or("the file ends after a backslash")? {
                '\n' => {}
                letter if quote.is_none() || ESCAPED.contains(&letter) => value.push(letter),
                letter => value.extend(['\\', letter]),
            },
            (Some(letter), _) => value.push(letter),
        }
    }
    Ok((name, value.trim_end().to_owned(), letters.as_str()))
}

fn begins_with_setting(text: &str) -> bool {
    let after_name = text.trim_start_matches(|letter: char| letter.is_ascii_uppercase() || letter == '_');
    text.starts_with(PREFIX) && after_name.trim_start_matches([' ', '\t']).starts_with('=')
}

/// A value that means the same to systemd and to a shell.
fn quoted(value: &str) -> String {
    if crate::output::shell::quoted(value) == value {
        return value.to_owned();
    }
    let escape = |letter: char| ESCAPED.contains(&letter).then_some('\\').into_iter().chain([letter]);
    format!("\"{}\"", value.chars().flat_map(escape).collect::<String>())
}

#[cfg(test)]
mod tests {
    use proptest::proptest;

    use super::*;

    fn file(text: &str) -> SettingsFile {
        SettingsFile { entries: parse(text), ..SettingsFile::default() }
    }

    #[test]
    fn values_are_read_as_systemd_reads_them() {
        let cases = [
            ("\n A = b c \r\n", Some("b c")),
            ("A=1\nexport A=2", Some("2")),
            ("A=a#b$c'd", Some("a#b$c'd")),
            ("A='a\\b\nc'", Some("a\\b\nc")),
            (r#"A="a\"\$\n""#, Some(r#"a"$\n"#)),
            ("\u{feff}A='a #b'", Some("a #b")),
            ("A=a,\\\nb", Some("a,b")),
            ("B=\"open\nA=1", Some("1")),
            ("# A=1\n; A=2\nA\n=3", None),
        ];
        for (text, want) in cases {
            assert_eq!(file(text).get("A"), want, "{text:?}");
        }
    }

    #[test]
    fn a_change_keeps_the_comments_and_the_other_settings() {
        let mut file = file("# The mesh\nSCOPE_SECRET=old\n\nHTTPS_PROXY='http://proxy'");
        file.set("SCOPE_SECRET_FILE", "/new");
        file.set("SCOPE_PEERS", "a,b");
        assert_eq!(
            file.to_string(),
            "# The mesh\nSCOPE_SECRET_FILE=/new\n\nHTTPS_PROXY='http://proxy'\nSCOPE_PEERS=a,b\n"
        );
    }

    proptest! {
        #[test]
        fn each_value_is_read_as_it_was_written(value in "[ -~\n]*[!-~]") {
            let mut written = file("");
            written.set("A", &value);
            assert_eq!(file(&written.to_string()).variables(), [("A", value.as_str())].into());
        }
    }
}
