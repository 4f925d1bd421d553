//! Finds the networks that the settings of a container refer to. `scope policy` never advises to leave them.

use std::collections::BTreeSet;

use bollard::models::{ContainerInspectResponse, EndpointSettings};
use topology::model::fact::Container;
use topology::model::workload::labels;

/// The value for [`Container::configured_networks`]. `container` has the other fields of the same response.
pub(super) fn configured_networks(response: &ContainerInspectResponse, container: &Container) -> BTreeSet<String> {
    let endpoints = response.network_settings.iter().flat_map(|settings| &settings.networks).flatten();
    let variables = response.config.iter().flat_map(|config| &config.env).flatten();
    let values = variables.filter_map(|variable| Some(variable.split_once('=')?.1));
    let is_in_variable = |name: &str| values.clone().any(|value| value.contains(name));
    endpoints
        .filter(|(name, _)| container.networks.contains_key(*name))
        .filter(|(name, endpoint)| has_settings(endpoint, container) || is_in_variable(name))
        .map(|(name, _)| name.clone())
        .collect()
}

fn has_settings(endpoint: &EndpointSettings, container: &Container) -> bool {
    // The daemon and Compose give these aliases to each container.
    let service = container.labels.get(labels::COMPOSE_SERVICE);
    let is_usual = |alias: &String| {
        [Some(&container.name), Some(&container.hostname), service].contains(&Some(alias))
            || alias == container.id.short()
    };
    let addresses = endpoint.ipam_config.iter().flat_map(|config| [&config.ipv4_address, &config.ipv6_address]);
    addresses.flatten().any(|address| !address.is_empty())
        || !endpoint.aliases.iter().flatten().all(is_usual)
        || endpoint.links.as_ref().is_some_and(|links| !links.is_empty())
        || endpoint.driver_opts.as_ref().is_some_and(|options| !options.is_empty())
        || endpoint.gw_priority.is_some_and(|priority| priority != 0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::docker::{ShownVariables, convert};

    #[test]
    fn a_network_is_configured_by_an_address_an_alias_a_link_or_a_variable() {
        let response = json!({
            "Id": "0123456789abcdef", "Name": "/shop-db-1",
            "Config": { "Env": ["INGRESS=proxy,other"], "Labels": { "com.docker.compose.service": "db" } },
            "NetworkSettings": { "Networks": {
                "plain": { "Aliases": ["shop-db-1", "db", "0123456789ab"], "IPAMConfig": { "IPv4Address": "" }, "Links": [] },
                "fixed": { "IPAMConfig": { "IPv4Address": "10.0.0.2" } },
                "aliased": { "Aliases": ["db", "postgres"] },
                "linked": { "Links": ["cache:redis"] },
                "proxy": {},
            } },
        });
        let response = serde_json::from_value(response).unwrap();
        let container = convert::container(&response, "docker", ShownVariables::None).unwrap();
        assert_eq!(Vec::from_iter(container.configured_networks.unwrap()), ["aliased", "fixed", "linked", "proxy"]);
    }
}
