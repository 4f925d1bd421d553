//! The routes that scale a workload of Kubernetes, and delete a pod. They reach beyond one host, so the token of a host is not enough.

use std::sync::Arc;

use access::{Authority, Role, VerifiedToken};
use api::control::Action;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use host_controls::{ControlError, ObjectChange};

use super::actions::{Kind, offer};
use super::{ContainerPath, HostApi, container_id};
use crate::auth::audit::AuditedAction;
use crate::auth::{Caller, Identity};
use crate::http::error::{ApiError, bad_parameter};
use crate::http::params::Params;

const SCALE: Kind = Kind("scale", "Scale", Role::Lifecycle, true);
const DELETE: Kind = Kind("delete", "Delete", Role::Lifecycle, true);

const NEEDS_OPERATOR: &str =
    "this changes the whole Kubernetes cluster, so it needs the operator key or a login for all hosts";

/// Limit of the replicas. A larger number is probably a typing error.
const REPLICAS_MAX: u32 = 10_000;

/// An object, by the parts of its ID: `CLUSTER:Deployment:shop:web`.
struct ObjectId {
    cluster: String,
    kind: String,
    namespace: String,
    name: String,
}

impl ObjectId {
    /// The names become parts of a path of the API server, so they may have only the characters of DNS names.
    fn of(path: ContainerPath) -> Result<Self, ApiError> {
        let id = container_id(path)?;
        let is_name = |name: &&str| {
            name.starts_with(|first: char| first.is_ascii_alphanumeric())
                && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(&byte))
        };
        match id.split(':').collect::<Vec<_>>()[..] {
            ref parts @ [cluster, kind, namespace, name] if parts.iter().all(is_name) => {
                Ok(Self { cluster: cluster.into(), kind: kind.into(), namespace: namespace.into(), name: name.into() })
            }
            _ => Err(bad_parameter("id", &id, "it is CLUSTER:KIND:NAMESPACE:NAME, as in the row object_id of a node")),
        }
    }

    /// The resource of a kind that can be scaled.
    fn scalable(&self) -> Option<&'static str> {
        [("Deployment", "deployments"), ("StatefulSet", "statefulsets")]
            .into_iter()
            .find(|resource| resource.0 == self.kind)
            .map(|resource| resource.1)
    }
}

/// Root could read the credentials of the peer anyway.
fn is_operator(caller: &Caller) -> bool {
    match &caller.identity {
        Identity::Token(token) => token.speaks_for_all_hosts(),
        other => matches!(other, Identity::Root),
    }
}

/// The actions that are possible with an object of Kubernetes. Its ID is the row `object_id` of its node.
#[utoipa::path(get, path = "/api/hosts/{host}/objects/{object}/actions", responses((status = 200, body = Vec<Action>)))]
pub(super) async fn actions(
    State(api): State<Arc<HostApi>>,
    caller: Caller,
    path: ContainerPath,
) -> Result<Json<Vec<Action>>, ApiError> {
    let object = ObjectId::of(path)?;
    let kind = if object.kind == "Pod" { Some(DELETE) } else { object.scalable().map(|_| SCALE) };
    // Another peer forwards this request without a signature, so only the change itself can check it.
    let is_of_host = matches!(
        caller.identity,
        Identity::Token(VerifiedToken { authority: Authority::Host | Authority::Provider, .. })
    );
    let action = kind.map(|kind| match offer(&kind, &api.auth, &caller) {
        action if action.is_allowed && is_of_host => {
            Action { is_allowed: false, reason: NEEDS_OPERATOR.to_owned(), ..action }
        }
        action => action,
    });
    Ok(Json(Vec::from_iter(action)))
}

/// Sets the number of replicas of a Deployment or a StatefulSet.
#[utoipa::path(post, path = "/api/hosts/{host}/objects/{object}/scale", responses((status = 204)),
    params(("replicas" = u32, Query, description = "From 0 to 10,000.")))]
pub(super) async fn scale(
    State(api): State<Arc<HostApi>>,
    caller: Caller,
    path: ContainerPath,
    Params(query): Params,
) -> Result<StatusCode, ApiError> {
    let object = ObjectId::of(path)?;
    let text = query.get("replicas").map_or_default(String::as_str);
    let replicas = text.parse().ok().filter(|count| *count <= REPLICAS_MAX);
    let replicas = replicas.ok_or_else(|| bad_parameter("replicas", text, "it is a number from 0 to 10000"))?;
    let resource =
        object.scalable().ok_or_else(|| ControlError::NotPossible(format!("a {} cannot be scaled", object.kind)))?;
    change(&api, &caller, object, ObjectChange::Scale { resource, replicas }).await
}

/// Deletes a pod.
#[utoipa::path(post, path = "/api/hosts/{host}/objects/{object}/delete", responses((status = 204)))]
pub(super) async fn delete(
    State(api): State<Arc<HostApi>>,
    caller: Caller,
    path: ContainerPath,
) -> Result<StatusCode, ApiError> {
    let object = ObjectId::of(path)?;
    if object.kind != "Pod" {
        return Err(ControlError::NotPossible("scope deletes only pods".to_owned()).into());
    }
    change(&api, &caller, object, ObjectChange::DeletePod).await
}

async fn change(
    api: &HostApi,
    caller: &Caller,
    ObjectId { cluster, kind, namespace, name }: ObjectId,
    change: ObjectChange,
) -> Result<StatusCode, ApiError> {
    let (verb, target) = match change {
        ObjectChange::Scale { replicas, .. } => (SCALE.0, format!("{kind} {namespace}/{name} to {replicas}")),
        ObjectChange::DeletePod => (DELETE.0, format!("{kind} {namespace}/{name}")),
    };
    let action = AuditedAction::new(&api.auth, caller, verb, &target)?;
    action.record(match is_operator(caller) {
        true => api.host.change_object([cluster, namespace, name], change).await,
        false => Err(ControlError::Forbidden(NEEDS_OPERATOR.to_owned())),
    })?;
    Ok(StatusCode::NO_CONTENT)
}
