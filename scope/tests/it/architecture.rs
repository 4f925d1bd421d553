//! Compares the graph of the crates in ARCHITECTURE.md with their manifests.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use toml::Table;

/// Our crates that each of our crates depends on.
type Dependencies = BTreeMap<String, BTreeSet<String>>;

#[test]
fn the_graph_of_the_crates_has_the_dependencies_of_the_program() {
    let document = read("ARCHITECTURE.md");
    let drawn: BTreeSet<String> =
        document.lines().filter(|line| line.contains(" --> ")).map(|line| line.trim().to_owned()).collect();

    let dependencies = dependencies();
    let mut crates = reachable_from("scope", &dependencies);
    crates.insert("scope".to_owned());
    let wanted: BTreeSet<String> = crates.iter().filter_map(|name| line_of(name, &dependencies)).collect();

    assert_eq!(drawn, wanted, "update the graph in ARCHITECTURE.md");
}

/// The arrows of a crate, without those that follow from other arrows. `None` if it has none.
fn line_of(name: &str, dependencies: &Dependencies) -> Option<String> {
    let direct = &dependencies[name];
    let indirect: BTreeSet<String> = direct.iter().flat_map(|used| reachable_from(used, dependencies)).collect();
    let targets: Vec<&str> = direct.difference(&indirect).map(String::as_str).collect();
    (!targets.is_empty()).then(|| format!("{name} --> {}", targets.join(" & ")))
}

fn reachable_from(name: &str, dependencies: &Dependencies) -> BTreeSet<String> {
    let mut reachable = dependencies[name].clone();
    for used in &dependencies[name] {
        reachable.extend(reachable_from(used, dependencies));
    }
    reachable
}

/// Reads the manifests of the workspace. Dependencies of tests do not count.
fn dependencies() -> Dependencies {
    let workspace = manifest(".");
    let mut all = Dependencies::new();
    for member in workspace["workspace"]["members"].as_array().expect("a list of folders") {
        let member = manifest(member.as_str().expect("a folder"));
        let name = member["package"]["name"].as_str().expect("a name");
        let used = member.get("dependencies").and_then(toml::Value::as_table).into_iter().flat_map(Table::keys);
        all.insert(name.to_owned(), used.cloned().collect());
    }
    let ours: BTreeSet<String> = all.keys().cloned().collect();
    for used in all.values_mut() {
        used.retain(|name| ours.contains(name));
    }
    all
}

fn manifest(folder: &str) -> Table {
    read(&format!("{folder}/Cargo.toml")).parse().expect("valid TOML")
}

fn read(path: &str) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    fs::read_to_string(root.join(path)).expect("a file of the repository")
}
