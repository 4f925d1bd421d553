//! The log of a peer on standard error.

mod repeated_warnings;

use std::fmt;
use std::io::{self, IsTerminal, Write};

use api::printable::{escaped, escaped_lines};
use tracing::level_filters::LevelFilter;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::args::LogFormat;
use repeated_warnings::RepeatedWarnings;

/// Starts the log. `$SCOPE_LOG` sets the level. Without it, the level is `usual`.
pub(crate) fn start(format: LogFormat, usual: LevelFilter) -> LogStyle {
    let style = LogStyle { format, usual, has_colors: io::stderr().is_terminal() };
    style.start();
    style
}

/// The settings of a log, which a privileged process passes on to its sandboxed process.
#[derive(Clone, Copy)]
pub(crate) struct LogStyle {
    format: LogFormat,
    usual: LevelFilter,
    has_colors: bool,
}

impl LogStyle {
    pub(crate) fn words(self) -> [String; 2] {
        let format = match self.format {
            LogFormat::Json => "json",
            LogFormat::Text if self.has_colors => "colors",
            LogFormat::Text => "text",
        };
        [format.to_owned(), self.usual.to_string()]
    }

    /// Reverses [`Self::words`].
    pub(crate) fn from_words([format, level]: [&str; 2]) -> Option<Self> {
        Some(Self {
            format: if format == "json" { LogFormat::Json } else { LogFormat::Text },
            usual: level.parse().ok()?,
            has_colors: format == "colors",
        })
    }

    pub(crate) fn start(self) {
        let Self { format, usual, has_colors } = self;
        let wanted = std::env::var("SCOPE_LOG").unwrap_or_else(|_| usual.to_string());
        // At level `debug`, bollard logs complete responses of the Docker daemon, which contain secrets of containers.
        let bollard = if wanted.contains("bollard") { "" } else { ",bollard=info" };
        // libp2p and its multiplexer warn about each connection that the other end closed first, which is about half of all connections.
        let libp2p = if wanted.contains("libp2p") { "" } else { ",libp2p_core=error,libp2p_swarm=error,yamux=error" };
        // rmcp logs each request of an agent, and warns about mistakes that the response already explains.
        let rmcp = if wanted.contains("rmcp") { "" } else { ",rmcp=error" };
        let filter =
            EnvFilter::builder().with_default_directive(usual.into()).parse_lossy(wanted + bollard + libp2p + rmcp);
        // By default, the subscriber reports a failed write with `eprintln!`, which panics if standard error is closed.
        let log = tracing_subscriber::fmt().with_env_filter(filter).log_internal_errors(false);
        match format {
            LogFormat::Text => {
                let log =
                    log.with_writer(io::stderr).with_target(false).with_ansi(has_colors).fmt_fields(EscapedFields);
                log.finish().with(RepeatedWarnings::default()).init();
            }
            LogFormat::Json => {
                let log = log.with_writer(|| EscapedWriter(io::stderr())).json().flatten_event(true);
                log.finish().with(RepeatedWarnings::default()).init();
            }
        }
    }
}

/// Formats the message and the fields of an event, which can contain text of other hosts. Only the rest of the line has
/// colors, so that all control characters in the message and the fields can be escaped.
#[derive(Debug)]
struct EscapedFields;

impl<'writer> FormatFields<'writer> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'writer>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&escaped(&text))
    }
}

/// Escapes log lines in JSON. The subscriber writes each line in one piece.
#[derive(Debug)]
struct EscapedWriter<W>(W);

impl<W: Write> Write for EscapedWriter<W> {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        self.0.write_all(escaped_lines(&String::from_utf8_lossy(lines)).as_bytes())?;
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}
