//! Checks the connection to a hosted service.

use gossip_net::service::{Keypair, UplinkConfig, UplinkStatus, check_uplink};

use super::{Check, CheckStatus};
use crate::shared::config::ServiceConfig;

/// Connects to the service once. This checks its name, the proxy, the certificate, the token and the clock.
pub async fn check_service(ServiceConfig { token, ca, proxy, role, operator: _ }: ServiceConfig) -> Vec<Check> {
    const SUBJECT: &str = "service";
    let url = token.url.clone();
    match check_uplink(UplinkConfig { token, keypair: Keypair::generate_ed25519(), role, ca, proxy }).await {
        UplinkStatus::Connected { clock_ahead } => {
            let accepted = CheckStatus::Ok.of(SUBJECT, format!("{url} accepts the token"));
            [accepted].into_iter().chain(clock_ahead.map(check_clock)).collect()
        }
        UplinkStatus::Failed(cause) => vec![CheckStatus::Failed.of(SUBJECT, cause)],
        UplinkStatus::Connecting => vec![CheckStatus::Failed.of(SUBJECT, format!("{url} does not respond"))],
    }
}

fn check_clock(seconds_ahead: i64) -> Check {
    let seconds = seconds_ahead.unsigned_abs();
    let side = if seconds_ahead > 0 { "ahead of" } else { "behind" };
    CheckStatus::Warning.of("clock", format!("this clock is {seconds} s {side} that of the service: set both with NTP"))
}
