//! Writes a diagram in the language D2 (<https://d2lang.com>).

use super::{Diagram, Node, Shape};

pub(super) fn lines(diagram: &Diagram) -> Vec<String> {
    let mut lines = vec![format!("# {}", diagram.title()), "direction: right".to_owned()];
    lines.extend(diagram.nodes_in(None).iter().map(node));
    for (index, group) in diagram.groups.iter().enumerate() {
        lines.push(format!("{}: {} {{", group.id, quoted(&group.label)));
        lines.extend(diagram.nodes_in(Some(index)).iter().map(|it| format!("  {}", node(it))));
        lines.push("}".to_owned());
    }
    let path = |node: &Node| match node.group {
        Some(group) => format!("{}.{}", diagram.groups[group].id, node.id),
        None => node.id.clone(),
    };
    for edge in &diagram.edges {
        let [client, server] = [edge.client, edge.server].map(|end| path(&diagram.nodes[end]));
        lines.push(format!("{client} -> {server}: {}", quoted(&edge.ports)));
    }
    lines
}

fn node(node: &Node) -> String {
    let label = quoted(format!("{}\n{}", node.label, node.detail).trim_end());
    match node.shape {
        Shape::Inside => format!("{}: {label}", node.id),
        Shape::Outside => format!("{}: {label} {{shape: cloud}}", node.id),
    }
}

/// In double quotes, `$` starts a variable.
fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('$', "\\$").replace('\n', "\\n"))
}
