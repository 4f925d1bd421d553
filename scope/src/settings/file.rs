//! Reads and writes a settings file. It has the format of `EnvironmentFile=` in systemd.exec(5). Comments stay when a value changes.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use anyhow::{Context, Result, bail};
use node::state_dir::StateDir;

use super::{MEMBERSHIP, SYSTEM_FILE};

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
    /// The name and the value. `None` for comments and invalid lines.
    variable: Option<(String, String)>,
}

impl SettingsFile {
    pub(crate) fn read(path: PathBuf) -> Result<Self> {
        let text = match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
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
        let is_usable = StateDir::open(state_dir).is_ok() && path.exists();
        if is_usable { Self::read(path) } else { Ok(Self { path, entries: Vec::new() }) }
    }

    /// Whether it belongs to the peer of the host.
    pub(crate) fn is_of_system(&self) -> bool {
        self.path == Path::new(SYSTEM_FILE)
    }

    /// If a name occurs twice, the last value counts.
    pub(crate) fn variables(&self) -> BTreeMap<&str, &str> {
        self.entries
            .iter()
            .flat_map(|entry| &entry.variable)
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .collect()
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.variables().get(name).copied()
    }

    /// Number of lines that are neither a variable nor a comment.
    pub(super) fn invalid_lines(&self) -> usize {
        self.entries.iter().filter(|entry| entry.variable.is_none() && !is_comment(&entry.text)).count()
    }

    /// Keeps only the variables for whose name and value `keep` is true.
    pub(crate) fn retain(&mut self, keep: impl Fn(&str, &str) -> bool) {
        self.entries.retain(|entry| entry.variable.as_ref().is_none_or(|(name, value)| keep(name, value)));
    }

    pub(crate) fn set(&mut self, name: &str, value: &str) {
        let is_replaced = |other: &str| other == name || (MEMBERSHIP.contains(&name) && MEMBERSHIP.contains(&other));
        let place =
            self.entries.iter().position(|entry| entry.variable.as_ref().is_some_and(|(other, _)| is_replaced(other)));
        self.retain(|other, _| !is_replaced(other));
        let entry =
            Entry { text: format!("{name}={}", quoted(value)), variable: Some((name.to_owned(), value.to_owned())) };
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

fn parse(mut text: &str) -> Vec<Entry> {
    let mut entries = Vec::new();
    while !text.is_empty() {
        let (variable, rest) = match assignment(text) {
            Some((name, value, rest)) => (Some((name.to_owned(), value)), rest),
            None => (None, text.split_once('\n').unwrap_or_default().1),
        };
        let own = &text[..text.len() - rest.len()];
        entries.push(Entry { text: own.trim_end_matches('\n').to_owned(), variable });
        text = rest;
    }
    entries
}

/// The name and the value at the beginning of a text, and the text after them.
fn assignment(text: &str) -> Option<(&str, String, &str)> {
    let (name, rest) = text.split_once('=')?;
    let name = name.trim_matches([' ', '\t']).trim_start_matches("export ");
    if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
        return None;
    }
    let rest = rest.trim_start_matches([' ', '\t']);
    let mut letters = rest.chars();
    let mut quote = if rest.starts_with(['"', '\'']) { letters.next() } else { None };
    let mut value = String::new();
    loop {
        match (letters.next(), quote) {
            (None, Some(_)) => return None,
            (None | Some('\n'), None) => break,
            (letter, _) if letter == quote => quote = None,
            (Some('\\'), None | Some('"')) => match letters.next()? {
                '\n' => {}
                letter if quote.is_none() || ESCAPED.contains(&letter) => value.push(letter),
                letter => value.extend(['\\', letter]),
            },
            (Some(letter), _) => value.push(letter),
        }
    }
    (!value.contains('\0')).then(|| (name, value.trim_end().to_owned(), letters.as_str()))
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
