//! Finds the [`NetworkSettings`] of containers. They depend on the values of variables, which only this host knows.

use std::collections::{BTreeMap, HashMap};

use bollard::models::{ContainerInspectResponse, EndpointSettings, HostConfig};
use topology::FactKey;
use topology::model::fact::{Container, Fact, NetworkSettings};
use topology::model::workload::{labels, name_words};

use crate::container_settings::hash;

/// Maximum number of different words in the variables of one container that are compared with names.
const WORDS_MAX: usize = 2048;

/// The settings that one response shows. `container` has its other fields. [`add_named_members`] completes the result.
pub(super) fn of(response: &ContainerInspectResponse, container: &Container) -> NetworkSettings {
    let endpoints = endpoints(response).filter(|(name, _)| container.networks.contains_key(*name));
    let is_in_variable = |name: &str| values(response).any(|value| value.contains(name));
    // Compose gives the name of the service as an alias, except in the default bridge.
    let is_manual = |(name, endpoint): (&String, &EndpointSettings)| {
        let service = container.labels.get(labels::COMPOSE_SERVICE).filter(|_| *name != container.network_mode);
        service.is_some_and(|service| !endpoint.aliases.iter().flatten().any(|alias| alias == service))
    };
    NetworkSettings {
        has_manual_network: endpoints.clone().any(is_manual),
        has_dynamic_port: response.host_config.as_ref().is_some_and(has_dynamic_port),
        configured: endpoints
            .filter(|(name, endpoint)| has_settings(endpoint, container) || is_in_variable(name))
            .map(|(name, _)| name.clone())
            .collect(),
    }
}

/// The hashes of the names of a container, and those of the words in its variables.
pub(super) fn names_and_words(response: &ContainerInspectResponse, container: &Container) -> (Vec<u64>, Vec<u64>) {
    let aliases = endpoints(response).flat_map(|(_, endpoint)| &endpoint.aliases).flatten();
    let names = aliases.chain([&container.name]).map(String::as_str);
    (hashes(names), hashes(values(response).flat_map(name_words)))
}

/// Marks the networks in which a variable of one container, such as `SMTP_HOST=mail`, can reach another one. Both need them.
pub(super) fn add_named_members(facts: &mut BTreeMap<FactKey, Fact>) {
    let containers =
        facts.values().filter_map(|fact| if let Fact::Container(container) = fact { Some(container) } else { None });
    let hashed = containers.clone().filter_map(|container| Some((container, container.setting_hashes.as_deref()?)));
    let mut by_name = HashMap::<u64, Vec<&Container>>::new();
    for (container, hashes) in hashed.clone() {
        hashes.names.iter().for_each(|name| by_name.entry(*name).or_default().push(container));
    }
    let mut needed = Vec::new();
    for (container, hashes) in hashed {
        let owner = container
            .network_of()
            .and_then(|of| containers.clone().find(|other| other.id.as_str() == of || other.name == of));
        let client = owner.unwrap_or(container);
        let words = hashes.words.iter().filter(|word| !hashes.names.contains(word));
        for server in words.filter_map(|word| by_name.get(word)).flatten() {
            let shared = client.networks.keys().filter(|name| server.networks.contains_key(*name));
            needed
                .extend(shared.flat_map(|name| [client, server].map(|container| (container.id.clone(), name.clone()))));
        }
    }
    for (id, network) in needed {
        if let Some(Fact::Container(Container { network_settings: Some(settings), .. })) =
            facts.get_mut(&FactKey::Container(id))
        {
            settings.configured.insert(network);
        }
    }
}

fn endpoints(response: &ContainerInspectResponse) -> impl Iterator<Item = (&String, &EndpointSettings)> + Clone {
    response.network_settings.iter().flat_map(|settings| &settings.networks).flatten()
}

fn values(response: &ContainerInspectResponse) -> impl Iterator<Item = &str> {
    let variables = response.config.iter().flat_map(|config| &config.env).flatten();
    variables.filter_map(|variable| Some(variable.split_once('=')?.1))
}

fn hashes<'a>(words: impl Iterator<Item = &'a str>) -> Vec<u64> {
    let mut hashes: Vec<u64> = words.map(hash).collect();
    hashes.sort_unstable();
    hashes.dedup();
    hashes.truncate(WORDS_MAX);
    hashes
}

fn has_dynamic_port(config: &HostConfig) -> bool {
    let mut bindings = config.port_bindings.iter().flat_map(HashMap::values).flatten().flatten();
    let is_fixed = |port: &String| port.parse::<u16>().is_ok_and(|port| port > 0);
    config.publish_all_ports == Some(true) || !bindings.all(|binding| binding.host_port.as_ref().is_some_and(is_fixed))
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
    use serde_json::{Value, json};

    use super::*;
    use crate::docker::{ShownVariables, convert};

    fn inspected(response: Value) -> Container {
        convert::container(&serde_json::from_value(response).unwrap(), "docker", ShownVariables::None).unwrap()
    }

    #[test]
    fn a_network_is_configured_by_an_address_an_alias_a_link_or_a_variable() {
        let container = inspected(json!({
            "Id": "0123456789abcdef", "Name": "/shop-db-1",
            "Config": { "Env": ["INGRESS=proxy,other"], "Labels": { "com.docker.compose.service": "db" } },
            "NetworkSettings": { "Networks": {
                "plain": { "Aliases": ["shop-db-1", "db", "0123456789ab"], "IPAMConfig": { "IPv4Address": "" }, "Links": [] },
                "fixed": { "IPAMConfig": { "IPv4Address": "10.0.0.2" } },
                "aliased": { "Aliases": ["db", "postgres"] },
                "linked": { "Links": ["cache:redis"] },
                "proxy": {},
            } },
        }));
        let settings = container.network_settings.unwrap();
        assert_eq!(Vec::from_iter(settings.configured), ["aliased", "fixed", "linked", "proxy"]);
        assert!(settings.has_manual_network);
    }

    #[test]
    fn a_port_is_dynamic_unless_it_has_one_number() {
        for (port, want) in [("8080", false), ("", true), ("0", true), ("8080-8090", true)] {
            let bindings = json!({ "PortBindings": { "80/tcp": [{ "HostPort": port }] } });
            let settings = inspected(json!({ "Id": "ab", "HostConfig": bindings })).network_settings.unwrap();
            assert_eq!(settings.has_dynamic_port, want, "{port}");
        }
    }

    #[test]
    fn a_hidden_variable_that_names_a_member_marks_their_common_network() {
        let container = |id: &str, mode: &str, variable: &str, networks: Value| {
            let config = json!({ "Env": [variable] });
            let settings = json!({ "Networks": networks });
            let mode = json!({ "NetworkMode": mode });
            inspected(
                json!({ "Id": id, "Name": id, "Config": config, "HostConfig": mode, "NetworkSettings": settings }),
            )
        };
        let containers = [
            container("app", "container:vpn", "CACHE=redis://u:p@cache:6379/0", json!({})),
            container("cache", "n1", "USER=cache", json!({ "n1": {}, "n3": {} })),
            container("mail", "n2", "A=b", json!({ "n2": { "Aliases": ["smtp"] } })),
            container("vpn", "n1", "RELAY=smtp", json!({ "n1": {}, "n2": {}, "n4": {} })),
        ];
        let mut facts =
            containers.map(|container| (FactKey::Container(container.id.clone()), Fact::Container(container))).into();
        add_named_members(&mut facts);
        let configured = facts.into_values().map(|fact| match fact {
            Fact::Container(container) => Vec::from_iter(container.network_settings.unwrap().configured).join(" "),
            other => panic!("{other:?}"),
        });
        assert_eq!(Vec::from_iter(configured), ["", "n1", "n2", "n1 n2"]);
    }
}
