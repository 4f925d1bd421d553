//! nginx on a test host.

use std::fs;

use jiff::Timestamp;

use crate::hosts::host::Host;
use crate::logs::Log;
use crate::process::Process;

/// Starts nginx with `settings` in its block `http`. It has one certificate for all `names`, in `/etc/nginx/FIRST_NAME.crt` and `.key`.
pub fn start(host: &Host, names: &[&str], settings: &str) -> Process {
    host.run("mount", &["-t", "tmpfs", "tmpfs", "/etc/nginx"]);
    let owned = Vec::from_iter(names.iter().map(ToString::to_string));
    let ui::Tls { certificate, key, .. } = ui::Tls::create(&owned, Timestamp::now()).expect("random numbers");
    let name = names[0];
    let main = format!(
        "pid /run/nginx.pid; daemon off; events {{}}
        http {{ access_log /run/access.log; ssl_certificate {name}.crt; ssl_certificate_key {name}.key; {settings} }}"
    );
    for (file, text) in
        [(format!("{name}.crt"), certificate), (format!("{name}.key"), key), ("nginx.conf".to_owned(), main)]
    {
        fs::write(host.namespaces().path(&format!("/etc/nginx/{file}")), text).expect("the new file system has room");
    }
    let log = Log::create("nginx");
    let mut command = host.namespaces().command("nginx");
    command.args(["-e", "stderr", "-c", "/etc/nginx/nginx.conf"]).stdout(log.writer()).stderr(log.writer());
    Process::spawn(command)
}
