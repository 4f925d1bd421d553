//! Messages of containerd's own API. This API calls a running container a task, and a command is a process of this task.
//!
//! The Container Runtime Interface (CRI) can start commands too, but their input and output go over WebSockets or SPDY.
//! containerd's version of the WebSocket protocol is old, and cannot end the input of a command. SPDY is obsolete. So this peer
//! uses containerd's own API.
//!
//! Names and numbers come from the file `services/tasks/v1/tasks.proto` in <https://github.com/containerd/containerd/tree/main/api>.

use probe::cri::RuntimeRequest;
use prost::Message;

/// Implements [`RuntimeRequest`] for a message.
macro_rules! request {
    ($request:ident, $method:literal, $response:ident) => {
        impl RuntimeRequest for $request {
            const METHOD: &'static str = concat!("/containerd.services.tasks.v1.Tasks/", $method);
            type Response = $response;
        }
    };
}

request!(ExecProcessRequest, "Exec", Empty);
request!(StartRequest, "Start", StartResponse);
request!(ResizePtyRequest, "ResizePty", Empty);
request!(CloseIoRequest, "CloseIO", Empty);
request!(WaitRequest, "Wait", WaitResponse);
request!(DeleteProcessRequest, "DeleteProcess", Empty);

#[derive(Clone, PartialEq, Message)]
pub(super) struct Empty {}

/// Creates a command, but does not start it.
#[derive(Clone, PartialEq, Message)]
pub(super) struct ExecProcessRequest {
    #[prost(string, tag = "1")]
    pub(super) container_id: String,
    /// Path of a FIFO.
    #[prost(string, tag = "2")]
    pub(super) stdin: String,
    /// Path of a FIFO.
    #[prost(string, tag = "3")]
    pub(super) stdout: String,
    /// Path of a FIFO. Empty if the command has a terminal.
    #[prost(string, tag = "4")]
    pub(super) stderr: String,
    #[prost(bool, tag = "5")]
    pub(super) terminal: bool,
    #[prost(message, optional, tag = "6")]
    pub(super) spec: Option<Any>,
    #[prost(string, tag = "7")]
    pub(super) exec_id: String,
}

/// A value of any type.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Any {
    #[prost(string, tag = "1")]
    pub(super) type_url: String,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) value: Vec<u8>,
}

/// Starts a command.
#[derive(Clone, PartialEq, Message)]
pub(super) struct StartRequest {
    #[prost(string, tag = "1")]
    pub(super) container_id: String,
    #[prost(string, tag = "2")]
    pub(super) exec_id: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct StartResponse {
    #[prost(uint32, tag = "1")]
    pub(super) pid: u32,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ResizePtyRequest {
    #[prost(string, tag = "1")]
    pub(super) container_id: String,
    #[prost(string, tag = "2")]
    pub(super) exec_id: String,
    #[prost(uint32, tag = "3")]
    pub(super) width: u32,
    #[prost(uint32, tag = "4")]
    pub(super) height: u32,
}

/// Ends the standard input of a command.
#[derive(Clone, PartialEq, Message)]
pub(super) struct CloseIoRequest {
    #[prost(string, tag = "1")]
    pub(super) container_id: String,
    #[prost(string, tag = "2")]
    pub(super) exec_id: String,
    #[prost(bool, tag = "3")]
    pub(super) stdin: bool,
}

/// Waits until a command has ended.
#[derive(Clone, PartialEq, Message)]
pub(super) struct WaitRequest {
    #[prost(string, tag = "1")]
    pub(super) container_id: String,
    #[prost(string, tag = "2")]
    pub(super) exec_id: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct WaitResponse {
    #[prost(uint32, tag = "1")]
    pub(super) exit_status: u32,
}

/// Removes what containerd remembers of a command.
#[derive(Clone, PartialEq, Message)]
pub(super) struct DeleteProcessRequest {
    #[prost(string, tag = "1")]
    pub(super) container_id: String,
    #[prost(string, tag = "2")]
    pub(super) exec_id: String,
}
