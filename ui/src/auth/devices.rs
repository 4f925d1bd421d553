//! Logs in another device of a person who is logged in, such as a phone.
//!
//! ```text
//! first device ── offers ──▶ QR code ──▶ other device ── asks ──▶ number ──▶ first device ── confirms ──▶ token
//! ```
//!
//! The other device gets the same token, so it has the same rights and the same end, and one revocation ends both. The person must enter
//! the number, so a stranger who has scanned the code first gets nothing (compare RFC 8628, section 5.4). Offers are only in memory.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use access::{Role, VerifiedToken};
use api::ErrorCode;
use api::auth::{DeviceConfirmation, DeviceOffer, DeviceRequest, DeviceState};
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::request::Parts;
use data_encoding::BASE64URL_NOPAD;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::audit::{AuditedAction, DEVICE_ACTION};
use super::handlers::{Body, read};
use super::one_time_codes::hash;
use super::{Auth, Caller, Identity, check_origin, check_privacy, credentials, guarded};
use crate::Notifications;
use crate::http::client::Client;
use crate::http::error::ApiError;
use crate::server::random::random_bytes;

/// The time for all steps. A phone first asks about the certificate of the host.
const OFFER_VALID: Duration = Duration::from_mins(3);

/// Maximum number of offers. Each login has at most one.
const OFFERS_MAX: usize = 256;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum DeviceError {
    #[error("only a person who is logged in can log in another device; a read-only link can simply be opened there")]
    NoLogin,
    #[error("too many people are logging in other devices; try again in a few minutes")]
    Full,
    #[error("this QR code has expired, or was used before; show a new one on the device that is logged in")]
    Unknown,
    #[error("no device has opened this QR code yet")]
    NotOpened,
    #[error("this is not the number of the device that has opened the QR code, so the code is now invalid")]
    WrongNumber,
}

impl From<DeviceError> for ApiError {
    fn from(error: DeviceError) -> Self {
        let code = match error {
            DeviceError::NoLogin => ErrorCode::RoleTooLow,
            DeviceError::Full => ErrorCode::RateLimited,
            DeviceError::NotOpened => ErrorCode::NotPossible,
            DeviceError::Unknown | DeviceError::WrongNumber => ErrorCode::NotFound,
        };
        Self::new(code, &error)
    }
}

/// Codes and keys are hashes, so that the time of a comparison says nothing about them.
struct Offer {
    code: [u8; 32],
    created: Instant,
    /// The key and the address of the first device that has asked.
    device: Option<([u8; 32], IpAddr)>,
    state: DeviceState,
}

/// The open offers, by the [accounts](Caller::account) of their owners.
#[derive(Default)]
struct Offers(Mutex<HashMap<String, Offer>>);

impl Offers {
    /// Replaces the offer of an account. Returns the code.
    fn create(&self, account: String) -> Result<String, DeviceError> {
        let mut offers = self.valid();
        if offers.len() >= OFFERS_MAX {
            return Err(DeviceError::Full);
        }
        let code = BASE64URL_NOPAD.encode(&random_bytes::<18>());
        let state = DeviceState { number: format!("{:04}", u32::from_be_bytes(random_bytes()) % 10_000), token: None };
        offers.insert(account, Offer { code: hash(&code), created: Instant::now(), device: None, state });
        Ok(code)
    }

    /// The device can repeat its request until the offer ends, because a phone can lose the response with the token.
    fn ask(&self, request: &DeviceRequest, address: IpAddr) -> Result<DeviceState, DeviceError> {
        let [code, key] = [&request.code, &request.key].map(|secret| hash(secret));
        let mut offers = self.valid();
        let offer = offers.values_mut().find(|offer| offer.code == code).ok_or(DeviceError::Unknown)?;
        let (first_key, _) = offer.device.get_or_insert((key, address));
        if *first_key == key { Ok(offer.state.clone()) } else { Err(DeviceError::Unknown) }
    }

    /// The address of the device that has opened the offer of an account.
    fn device_of(&self, account: &str) -> Result<IpAddr, DeviceError> {
        let (_, address) =
            self.valid().get(account).ok_or(DeviceError::Unknown)?.device.ok_or(DeviceError::NotOpened)?;
        Ok(address)
    }

    fn confirm(&self, account: &str, number: &str, token: String) -> Result<(), DeviceError> {
        let mut offers = self.valid();
        let offer = offers.get_mut(account).filter(|offer| offer.device.is_some()).ok_or(DeviceError::Unknown)?;
        if offer.state.number != number {
            offers.remove(account);
            return Err(DeviceError::WrongNumber);
        }
        offer.state.token = Some(token);
        Ok(())
    }

    fn valid(&self) -> MutexGuard<'_, HashMap<String, Offer>> {
        let mut offers = self.0.lock();
        offers.retain(|_, offer| offer.created.elapsed() < OFFER_VALID);
        offers
    }
}

struct DeviceApi {
    auth: Arc<Auth>,
    notifications: Option<Arc<dyn Notifications>>,
    offers: Offers,
}

impl DeviceApi {
    /// The token that the caller can pass on.
    fn token_of(&self, caller: &Caller, request: &Parts) -> Result<String, ApiError> {
        check_privacy(&self.auth, request)?;
        let is_login = matches!(&caller.identity, Identity::Token(VerifiedToken { claims, .. }) if claims.request.is_none() && !claims.is_copy);
        Ok(credentials::token(&request.headers)?.filter(|_| is_login).ok_or(DeviceError::NoLogin)?)
    }
}

/// These routes need no key of the host, so the sandboxed process serves them.
pub(crate) fn routes(auth: &Arc<Auth>, notifications: Option<Arc<dyn Notifications>>) -> OpenApiRouter {
    let api = Arc::new(DeviceApi { auth: auth.clone(), notifications, offers: Offers::default() });
    let of_owner = OpenApiRouter::new().routes(routes!(offer)).routes(routes!(confirm)).with_state(api.clone());
    guarded(of_owner, auth, Role::View).merge(OpenApiRouter::new().routes(routes!(ask)).with_state(api))
}

/// Offers the login of the caller to another device.
#[utoipa::path(post, path = "/api/login/device", responses((status = 200, body = DeviceOffer)))]
async fn offer(
    State(api): State<Arc<DeviceApi>>,
    caller: Caller,
    request: Parts,
) -> Result<Json<DeviceOffer>, ApiError> {
    api.token_of(&caller, &request)?;
    let notification_link = api.notifications.as_ref().and_then(|it| it.link(&api.auth.server.cluster.borrow()));
    Ok(Json(DeviceOffer {
        code: api.offers.create(caller.account())?,
        expires_in: OFFER_VALID.as_secs(),
        notification_link,
    }))
}

/// Asks for an offered login. The other device repeats this until it gets the token.
#[utoipa::path(post, path = "/api/login/device/request", request_body = DeviceRequest, responses((status = 200, body = DeviceState)))]
async fn ask(
    State(api): State<Arc<DeviceApi>>,
    client: Client,
    request: Parts,
    body: Body<DeviceRequest>,
) -> Result<Json<DeviceState>, ApiError> {
    check_origin(&api.auth, &request)?;
    check_privacy(&api.auth, &request)?;
    Ok(Json(api.offers.ask(&read(body)?, client.address())?))
}

/// Gives the token of the caller to the device that shows this number.
#[utoipa::path(post, path = "/api/login/device/confirmation", request_body = DeviceConfirmation, responses((status = 204)))]
async fn confirm(
    State(api): State<Arc<DeviceApi>>,
    caller: Caller,
    request: Parts,
    body: Body<DeviceConfirmation>,
) -> Result<StatusCode, ApiError> {
    let token = api.token_of(&caller, &request)?;
    let DeviceConfirmation { number } = read(body)?;
    let account = caller.account();
    let action = AuditedAction::new(&api.auth, &caller, DEVICE_ACTION, &api.offers.device_of(&account)?.to_string())?;
    action.record(api.offers.confirm(&account, &number, token))?;
    Ok(StatusCode::NO_CONTENT)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(offers: &Offers, code: &str, key: &str) -> Result<DeviceState, DeviceError> {
        offers.ask(&DeviceRequest { code: code.into(), key: key.into() }, [192, 0, 2, 1].into())
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_first_device_gets_the_token_after_its_confirmation_and_only_for_a_while() {
        let offers = Offers::default();
        let code = offers.create("ada".into()).expect("no error");
        assert_eq!(offers.device_of("ada"), Err(DeviceError::NotOpened));
        let DeviceState { number, token } = ask(&offers, &code, "phone").expect("an open offer");
        assert_eq!(token, None);
        assert_eq!(offers.confirm("eve", &number, "other".into()), Err(DeviceError::Unknown));
        offers.confirm("ada", &number, "secret".into()).expect("no error");
        assert_eq!(ask(&offers, &code, "camera").err(), Some(DeviceError::Unknown));
        assert_eq!(ask(&offers, &code, "phone").expect("an open offer").token.as_deref(), Some("secret"));
        tokio::time::advance(OFFER_VALID).await;
        assert_eq!(ask(&offers, &code, "phone").err(), Some(DeviceError::Unknown));
    }

    #[test]
    fn a_wrong_number_ends_the_offer() {
        let offers = Offers::default();
        let code = offers.create("ada".into()).expect("no error");
        let number = ask(&offers, &code, "stranger").expect("an open offer").number;
        assert_eq!(offers.confirm("ada", "none", "secret".into()), Err(DeviceError::WrongNumber));
        assert_eq!(offers.confirm("ada", &number, "secret".into()), Err(DeviceError::Unknown));
    }
}
