//! A page tells the peer which hosts are on its screen, and learns how old the metrics of the other hosts are.

use std::sync::Arc;
use std::time::Duration;

use api::map::Screen;
use axum::Json;
use axum::extract::State;
use rpc::metrics::{HOSTS_MAX, fetch_for_screen};
use topology::HostId;

use crate::http::params::Params;
use crate::map::MapApi;
use crate::server::clock;

/// Time for which the hosts on a screen are preferred. The page repeats its request every two seconds.
const ON_SCREEN: Duration = Duration::from_secs(5);

/// Prefers the metrics of some hosts for 5 s, in a cluster of more than 64.
#[utoipa::path(get, path = "/api/screen", responses((status = 200, body = Screen)),
    params(("hosts" = Option<String>, Query, description = "Peer IDs, separated by commas.")))]
pub(crate) async fn screen(State(api): State<Arc<MapApi>>, Params(query): Params) -> Json<Screen> {
    let ids = query.get("hosts").into_iter().flat_map(|ids| ids.split(','));
    let hosts: Vec<_> = ids.take(HOSTS_MAX).filter_map(|id| HostId::new(id).ok()).collect();
    fetch_for_screen(&api.metrics, &hosts, ON_SCREEN);
    let cluster = api.server.cluster.borrow().clone();
    let now = clock::now();
    let live = cluster.hosts().filter(|(_, entry)| entry.life.is_live());
    let ages: Vec<_> = live.filter_map(|(_, entry)| entry.summary_age(now)).collect();
    Json(Screen { summary_hosts: ages.len(), summary_age_seconds: ages.into_iter().max().unwrap_or(0) })
}
