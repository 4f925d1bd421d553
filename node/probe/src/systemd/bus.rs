//! The D-Bus API of systemd (org.freedesktop.systemd1(5)).
//!
//! Every user of the host can send signals on the system bus, so only those from the connection of systemd count.

use std::collections::HashMap;
use std::io;
use std::num::NonZeroUsize;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::{Select, select};
use probe_base::own_container::host_path;
use serde::Serialize;
use tokio::net::UnixStream;
use tokio::time::timeout;
use zbus::connection::Builder;
use zbus::names::{MemberName, UniqueName};
use zbus::{Connection, DynamicType, Message, MessageStream, OwnedObjectPath, OwnedVariant};

const SOCKET: &str = "/run/dbus/system_bus_socket";

/// The names of the bus itself, and of systemd on it.
const BUS: &str = "org.freedesktop.DBus";
const SYSTEMD: &str = "org.freedesktop.systemd1";

const MANAGER_PATH: &str = "/org/freedesktop/systemd1";
const MANAGER: &str = "org.freedesktop.systemd1.Manager";
const UNIT: &str = "org.freedesktop.systemd1.Unit";
const PROPERTIES: &str = "org.freedesktop.DBus.Properties";

/// The end of the object path of a service. A path has `_2e` in place of a dot.
const SERVICE_ENDING: &str = "_2eservice";

/// systemd does not respond while it reloads its configuration. `systemctl` waits as long.
const TIMEOUT: Duration = Duration::from_secs(25);

/// Maximum number of signals that wait for their reader. Further ones wait in the bus.
const SIGNALS_MAX: NonZeroUsize = NonZeroUsize::new(256).expect("not zero");

/// The properties of an object, by their names.
pub(super) type Properties = HashMap<String, OwnedVariant>;

/// Why systemd has not done something.
#[derive(Debug, thiserror::Error)]
pub enum BusError {
    /// The socket cannot be opened.
    #[error("cannot reach systemd, because D-Bus does not run at {SOCKET}: {0}; install the package dbus")]
    Connect(io::Error),
    /// systemd has refused a call, or the connection has failed.
    #[error("systemd: {0}")]
    Call(#[from] zbus::Error),
    /// systemd has left the bus, or the bus does not respond.
    #[error("systemd does not respond")]
    Closed,
}

/// Something that systemd can do with a unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the commands of systemctl")]
pub enum Job {
    Start,
    Stop,
    Restart,
}

/// A signal of systemd.
pub(super) enum Event {
    /// All units of the boot have started or failed.
    Booted,
    /// For each step of a service, systemd sends the properties of the interface `Service`, and at last those of `Unit`.
    Changed {
        path: String,
        properties: Properties,
        is_last: bool,
    },
    /// systemd has unloaded the unit with this path. It also does this for a moment when it reloads its configuration.
    Removed(String),
    Other,
}

/// Signals of systemd.
pub(super) struct Signals {
    stream: Select<MessageStream, MessageStream>,
    sender: String,
}

/// A connection to the systemd of the host.
#[derive(Debug)]
pub struct Systemd {
    connection: Connection,
    /// The unique name of systemd's connection. It changes when systemd executes itself again.
    sender: String,
}

impl Systemd {
    /// Connects.
    ///
    /// # Errors
    /// If D-Bus or systemd does not run.
    pub async fn connect() -> Result<Self, BusError> {
        let stream = UnixStream::connect(host_path(SOCKET)).await.and_then(UnixStream::into_std);
        let builder = Builder::unix_stream(stream.map_err(BusError::Connect)?).method_timeout(TIMEOUT);
        let connection = timeout(TIMEOUT, builder.build()).await.map_err(|_| BusError::Closed)??;
        // systemd sends signals only while somebody has subscribed.
        let response = connection.call_method(Some(SYSTEMD), MANAGER_PATH, Some(MANAGER), "Subscribe", &()).await?;
        let sender = response.header().sender().ok_or(BusError::Closed)?.to_string();
        Ok(Self { connection, sender })
    }

    /// Runs a job for a unit, and waits for its end. Returns its result, such as `done`, `failed` or `canceled`.
    ///
    /// # Errors
    /// Also if systemd refuses the job, for example because the unit is masked.
    pub async fn run(&self, job: Job, unit: &str) -> Result<String, BusError> {
        let method = match job {
            Job::Start => "StartUnit",
            Job::Stop => "StopUnit",
            Job::Restart => "RestartUnit",
        };
        let mut ended = self.signals(",member='JobRemoved'").await?;
        let own: OwnedObjectPath =
            self.call(MANAGER_PATH, MANAGER, method, &(unit, "replace")).await?.body().deserialize()?;
        loop {
            let signal = ended.next().await?;
            let (_, job, _, result): (u32, OwnedObjectPath, String, String) = signal.body().deserialize()?;
            if job == own {
                return Ok(result);
            }
        }
    }

    /// The names of the units that systemd stops or restarts when it changes a unit. Only direct dependents are listed.
    ///
    /// # Errors
    /// If systemd does not respond.
    pub async fn dependents(&self, unit: &str) -> Result<Vec<String>, BusError> {
        let mut properties = self.unit_properties(unit).await?;
        let mut units_in = |lists: &[&str]| {
            Vec::from_iter(
                lists.iter().filter_map(|list| Vec::<String>::try_from(properties.remove(*list)?).ok()).flatten(),
            )
        };
        let mut dependents = units_in(&[
            "RequiredBy",
            "RequisiteOf",
            "BoundBy",
            "ConsistsOf",
            "PropagatesStopTo",
            "Conflicts",
            "ConflictedBy",
        ]);
        for needed in units_in(&["Wants", "Requires", "Requisite", "BindsTo", "Upholds"]) {
            let stops = self.unit_properties(&needed).await?.remove("StopWhenUnneeded");
            if stops.is_some_and(|value| matches!(bool::try_from(value), Ok(true))) {
                dependents.push(needed);
            }
        }
        Ok(dependents)
    }

    async fn unit_properties(&self, unit: &str) -> Result<Properties, BusError> {
        let path: OwnedObjectPath = self.call(MANAGER_PATH, MANAGER, "LoadUnit", &unit).await?.body().deserialize()?;
        Ok(self.call(path.as_str(), PROPERTIES, "GetAll", &UNIT).await?.body().deserialize()?)
    }

    /// The object paths of the loaded services, and whether the boot has finished.
    pub(super) async fn services(&self) -> Result<(Vec<String>, bool), BusError> {
        type Row = (String, String, String, String, String, String, OwnedObjectPath, u32, String, OwnedObjectPath);
        let rows: Vec<Row> = self.call(MANAGER_PATH, MANAGER, "ListUnits", &()).await?.body().deserialize()?;
        let paths = rows.into_iter().map(|row| row.6.to_string()).filter(|path| path.ends_with(SERVICE_ENDING));
        let finished = self.call(MANAGER_PATH, PROPERTIES, "Get", &(MANAGER, "FinishTimestamp")).await?;
        let finished: OwnedVariant = finished.body().deserialize()?;
        Ok((paths.collect(), u64::try_from(finished).is_ok_and(|at| at > 0)))
    }

    /// The properties of all interfaces of a unit. `None` if systemd reports an error about this unit.
    pub(super) async fn properties(&self, path: &str) -> Result<Option<Properties>, BusError> {
        match self.call(path, PROPERTIES, "GetAll", &"").await {
            Ok(response) => Ok(Some(response.body().deserialize()?)),
            Err(zbus::Error::MethodError(_, _, error))
                if error.header().sender().is_some_and(|sender| *sender == *self.sender) =>
            {
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// The signals from now on. `conditions` is empty, or continues a match rule.
    pub(super) async fn signals(&self, conditions: &str) -> Result<Signals, BusError> {
        let matching = async |rule: String| {
            MessageStream::for_match_rule(rule.as_str(), &self.connection, Some(SIGNALS_MAX)).await
        };
        let own = matching(format!("type='signal',sender='{}'{conditions}", self.sender)).await?;
        let left = matching(format!("type='signal',sender='{BUS}',member='NameOwnerChanged',arg0='{SYSTEMD}'")).await?;
        Ok(Signals { stream: select(own, left), sender: self.sender.clone() })
    }

    async fn call(
        &self,
        path: &str,
        interface: &str,
        method: &str,
        body: &(impl Serialize + DynamicType),
    ) -> zbus::Result<Message> {
        self.connection.call_method(Some(self.sender.as_str()), path, Some(interface), method, body).await
    }
}

impl Signals {
    async fn next(&mut self) -> Result<Message, BusError> {
        loop {
            let signal = self.stream.next().await.ok_or(BusError::Closed)??;
            match signal.header().sender().map(UniqueName::as_str) {
                Some(BUS) => return Err(BusError::Closed),
                Some(sender) if sender == self.sender => break Ok(signal),
                _ => {}
            }
        }
    }

    /// Cancel safe.
    pub(super) async fn next_event(&mut self) -> Result<Event, BusError> {
        let signal = self.next().await?;
        let header = signal.header();
        let path = header.path().map_or("", |path| path.as_str());
        Ok(match header.member().map(MemberName::as_str) {
            Some("StartupFinished") => Event::Booted,
            Some("UnitRemoved") => {
                Event::Removed(signal.body().deserialize::<(String, OwnedObjectPath)>()?.1.to_string())
            }
            Some("PropertiesChanged") if path.ends_with(SERVICE_ENDING) => {
                let (interface, properties, _): (String, Properties, Vec<String>) = signal.body().deserialize()?;
                Event::Changed { path: path.to_owned(), properties, is_last: interface == UNIT }
            }
            _ => Event::Other,
        })
    }
}
