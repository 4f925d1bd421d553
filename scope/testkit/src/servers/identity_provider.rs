//! A real OpenID Connect provider on loopback, and a person who fills in its forms without a browser.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::process::{Child, ChildStdout, Stdio};

use hyper::Request;
use hyper::header::SET_COOKIE;

use crate::peers::browser;
use crate::synthetic::client::Client;

/// The provider of `ui/web/e2e/identity-provider.mjs`. Dropping it ends the process.
pub struct IdentityProvider {
    pub issuer: String,
    process: Child,
    output: Lines<BufReader<ChildStdout>>,
}

impl IdentityProvider {
    /// Takes a port. The provider responds only after [`Self::register`].
    pub fn start() -> Self {
        let mut script = browser::script("serve-identity-provider.mjs");
        let mut process = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("node exists");
        let mut output = BufReader::new(process.stdout.take().expect("a pipe")).lines();
        let issuer = output.find_map(|line| line.ok().filter(|line| line.starts_with("http")));
        Self { issuer: issuer.expect("the provider prints its issuer"), process, output }
    }

    /// Registers the client `scope` with this redirect address.
    pub fn register(&mut self, redirect: &str) {
        writeln!(self.process.stdin.as_mut().expect("a pipe"), "{redirect}").expect("the provider runs");
        assert!(self.output.any(|line| line.is_ok_and(|line| line == "ready")), "the provider has ended");
    }

    /// Follows an authorization URL as `{name}@example.org`. Returns the address to which the provider then leads the browser.
    pub async fn authorize(&self, url: &str, name: &str) -> String {
        let mut client = Client::new(self.issuer.trim_start_matches("http://").parse().expect("an address"));
        let mut forms = [format!("prompt=login&login={name}&password=any"), "prompt=consent".to_owned()].into_iter();
        let mut location = url.to_owned();
        let mut cookies = BTreeMap::<String, String>::new();
        while let Some(path) = location.strip_prefix(&self.issuer).or(location.starts_with('/').then_some(&location)) {
            let form = path.starts_with("/interaction/").then(|| forms.next().expect("the provider has two forms"));
            let request = Request::builder()
                .method(if form.is_some() { "POST" } else { "GET" })
                .uri(path)
                .header("content-type", "application/x-www-form-urlencoded")
                .header("cookie", Vec::from_iter(cookies.values().map(String::as_str)).join("; "));
            let response = client.send_with_body(request, &form.unwrap_or_default()).await;
            assert_eq!(response.status, 303, "{path}: {}", response.body);
            let pairs = response
                .headers
                .get_all(SET_COOKIE)
                .iter()
                .filter_map(|cookie| cookie.to_str().ok()?.split(';').next());
            cookies.extend(pairs.filter_map(|pair| Some((pair.split_once('=')?.0.to_owned(), pair.to_owned()))));
            response.header("location").clone_into(&mut location);
        }
        location
    }
}

impl Drop for IdentityProvider {
    fn drop(&mut self) {
        // Both fail only if the process has ended already.
        _ = (self.process.kill(), self.process.wait());
    }
}
