//! Describes the parameters that several routes have, for the OpenAPI document. Handlers read them from [`Params`](super::params::Params),
//! because a mistake needs a message that names the valid values.
#![expect(dead_code, reason = "only the descriptions of the fields are used")]

use topology::{ViewKind, ViewOptions};
use utoipa::IntoParams;
use utoipa::openapi::path::{Parameter, ParameterBuilder, ParameterIn};
use utoipa::openapi::{ObjectBuilder, Type};

/// The filters of all views.
pub(crate) struct Filters;

impl IntoParams for Filters {
    fn into_params(_: impl Fn() -> Option<ParameterIn>) -> Vec<Parameter> {
        let mut groups: Vec<_> = ViewKind::ALL.into_iter().flat_map(ViewOptions::groups).collect();
        groups.sort_by_key(|group| group.id);
        groups.dedup();
        let parameters = groups.into_iter().map(|group| {
            let values = group.choices.iter().map(|(value, _)| *value);
            ParameterBuilder::new()
                .name(group.id)
                .parameter_in(ParameterIn::Query)
                .description(Some(format!(
                    "A filter. If the query has only other parameters, it is `{}`.",
                    group.default
                )))
                .schema(Some(ObjectBuilder::new().schema_type(Type::String).enum_values(Some(values))))
                .build()
        });
        parameters.collect()
    }
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct At {
    /// A past moment: a time in RFC 3339, or a duration before now such as `10m`.
    timestamp: Option<String>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct Matching {
    /// A search, such as `image:nginx -stale`.
    q: Option<String>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct Between {
    /// The start: a time, or a duration before now. The default is the start of the recording.
    from: Option<String>,
    /// The end. The default is now.
    to: Option<String>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct OfView {
    /// The ID of a view.
    topology: Option<String>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct OfHost {
    /// Only the host with this name or peer ID.
    host: Option<String>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct Since {
    /// The start: a time, or a duration before now. The default is `10m` for changes, otherwise `7d`.
    since: Option<String>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct EndedSince {
    /// Also lists the problems that have ended since this time, or since this duration before now. An ID can then occur several times.
    since: Option<String>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct OutageReference {
    /// Lists only this outage, also if it has ended or has got another subject. It is the `reference` of a problem from any peer, or an
    /// `id` or a subject, which mean its last outage. The list is empty if this peer has not seen the outage.
    reference: Option<String>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct Paced {
    /// The interval of metrics. It is rounded up to 1, 5, 15 or 60 s.
    t: Option<String>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct Continued {
    /// The `position` of the last message that the client has.
    since: Option<String>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct WithSignal {
    /// A name such as `TERM`, or a number. The default is `KILL` for containers, otherwise `TERM`.
    signal: Option<String>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct WithTerminal {
    /// The width of the terminal. The default is 80.
    columns: Option<u16>,
    /// Its height. The default is 24.
    rows: Option<u16>,
    /// The program stops while the client has not acknowledged this many bytes of output.
    window: Option<u64>,
}
