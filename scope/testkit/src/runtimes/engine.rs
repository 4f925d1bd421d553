//! Client of Docker's HTTP API, for tests that start hundreds of containers or measure times. It is faster than the `docker`
//! command.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::{Value, json};

/// Timeout of one request, long enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A client that opens a new connection to the daemon's socket for each request.
#[derive(Clone, Debug)]
pub struct Engine {
    socket: PathBuf,
}

impl Engine {
    pub fn at(socket: PathBuf) -> Self {
        Self { socket }
    }

    /// Checks that the daemon responds.
    pub fn ping(&self) -> Result<(), String> {
        self.request("GET", "/_ping", &Value::Null).map(|_| ())
    }

    /// Creates a container without starting it, and returns its id.
    #[track_caller]
    pub fn create(&self, name: &str, image: &str, command: &[&str], network: &str) -> String {
        let body = json!({ "Image": image, "Cmd": command, "HostConfig": { "NetworkMode": network } });
        let created = self.expect("POST", &format!("/containers/create?name={name}"), &body);
        created["Id"].as_str().expect("the response contains an id").to_owned()
    }

    /// Starts a container and waits until its process runs.
    #[track_caller]
    pub fn start(&self, id: &str) {
        self.expect("POST", &format!("/containers/{id}/start"), &Value::Null);
    }

    /// Kills and removes a container.
    #[track_caller]
    pub fn remove(&self, id: &str) {
        self.expect("DELETE", &format!("/containers/{id}?force=1"), &Value::Null);
    }

    #[track_caller]
    pub fn inspect(&self, container: &str) -> Value {
        self.expect("GET", &format!("/containers/{container}/json"), &Value::Null)
    }

    #[track_caller]
    fn expect(&self, method: &str, path: &str, body: &Value) -> Value {
        self.request(method, path, body).unwrap_or_else(|why| panic!("docker: {method} {path}: {why}"))
    }

    /// Sends a request. Returns the JSON of the response, or null if the body is not JSON.
    fn request(&self, method: &str, path: &str, body: &Value) -> Result<Value, String> {
        let response = self.exchange(method, path, body).map_err(|error| error.to_string())?;
        let (head, body) = response.split_once("\r\n\r\n").ok_or("no end of the headers")?;
        let status = head.split(' ').nth(1).unwrap_or_default();
        if !status.starts_with('2') {
            return Err(format!("{status}: {body}"));
        }
        Ok(serde_json::from_str(body).unwrap_or(Value::Null))
    }

    /// Sends a request and returns the raw response. The request uses HTTP/1.0, because then the response has no chunked
    /// encoding and ends with the connection.
    fn exchange(&self, method: &str, path: &str, body: &Value) -> std::io::Result<String> {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let mut stream = UnixStream::connect(&self.socket)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        write!(
            stream,
            "{method} {path} HTTP/1.0\r\nHost: docker\r\nContent-Type: application/json\r\n\
             Content-Length: {}\r\n\r\n{body}",
            body.len()
        )?;
        let mut response = Vec::new();
        stream.read_to_end(&mut response)?;
        Ok(String::from_utf8_lossy(&response).into_owned())
    }
}
