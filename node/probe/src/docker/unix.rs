//! Connections to a daemon over a Unix socket.

use std::io;

use tokio::net::UnixStream;

/// Connects to the daemon at this path. If `user` is given, the daemon must run as this user. The user could have replaced the socket with
/// a link to another socket, which only root may use.
///
/// # Errors
/// If nothing listens there, or another user does.
pub(super) async fn connect(path: &str, user: Option<u32>) -> io::Result<UnixStream> {
    let stream = UnixStream::connect(path).await?;
    if let Some(user) = user
        && stream.peer_cred()?.uid() != user
    {
        return Err(io::Error::other(format!("the user with id {user} does not run the daemon there")));
    }
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use rustix::process::geteuid;
    use tokio::net::UnixListener;

    use super::*;

    #[tokio::test]
    async fn a_users_socket_cannot_lead_to_the_daemon_of_another_user() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("docker.sock");
        let _listener = UnixListener::bind(&path).expect("a free path");
        let path = path.to_str().expect("UTF-8");
        let own = geteuid().as_raw();
        for (user, want) in [(None, true), (Some(own), true), (Some(own + 1), false)] {
            assert_eq!(connect(path, user).await.is_ok(), want, "{user:?}");
        }
    }
}
