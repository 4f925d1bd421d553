//! The proxy and the trusted authorities, which the container needs to reach a hosted service.

use std::path::{Path, PathBuf};

use crate::args::ServiceArgs;

/// The variables that choose a proxy. Programs read them in upper and in lower case.
const PROXY_VARIABLES: [&str; 4] = ["HTTPS_PROXY", "HTTP_PROXY", "ALL_PROXY", "NO_PROXY"];

/// The variable that names the file with the certificates of the trusted authorities.
pub(super) const AUTHORITIES_VARIABLE: &str = "SSL_CERT_FILE";

/// This file on Debian and Arch, on Fedora, on SUSE, and on Alpine.
const AUTHORITIES_FILES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// The variables with which the container uses the same proxy as this process, as `NAME=value`. They can contain a password. So they
/// are no arguments, which every user of the host could read.
pub(super) fn proxy_variables(service: &ServiceArgs) -> Vec<String> {
    if let Some(proxy) = &service.service_proxy {
        return vec![format!("SCOPE_SERVICE_PROXY={proxy}")];
    }
    let names = PROXY_VARIABLES.into_iter().flat_map(|name| [name.to_owned(), name.to_ascii_lowercase()]);
    names.filter_map(|name| Some(format!("{name}={}", std::env::var(&name).ok()?))).collect()
}

/// The file with the authorities that this machine trusts. The image contains none.
pub(super) fn authorities_file() -> Option<PathBuf> {
    let chosen = std::env::var_os(AUTHORITIES_VARIABLE).and_then(|path| std::path::absolute(path).ok());
    chosen.into_iter().chain(AUTHORITIES_FILES.map(PathBuf::from)).find(|path| Path::is_file(path))
}
