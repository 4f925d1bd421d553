//! Writes a diagram as a flowchart of Mermaid (<https://mermaid.js.org/syntax/flowchart.html>).

use super::{Diagram, Node, Shape};

pub(super) fn lines(diagram: &Diagram) -> Vec<String> {
    let mut lines = vec!["flowchart LR".to_owned(), format!("  accTitle: {}", diagram.title())];
    lines.extend(diagram.nodes_in(None).iter().map(|member| format!("  {}", node(member))));
    for (index, group) in diagram.groups.iter().enumerate() {
        lines.push(format!("  subgraph {}[\"{}\"]", group.id, escaped(&group.label)));
        lines.extend(diagram.nodes_in(Some(index)).iter().map(|member| format!("    {}", node(member))));
        lines.push("  end".to_owned());
    }
    for edge in &diagram.edges {
        let [client, server] = [edge.client, edge.server].map(|end| &diagram.nodes[end].id);
        lines.push(format!("  {client} -->|\"{}\"| {server}", edge.ports));
    }
    lines
}

fn node(node: &Node) -> String {
    let mut text = escaped(&node.label);
    if !node.detail.is_empty() {
        text = format!("{text}<br>{}", escaped(&node.detail));
    }
    match node.shape {
        Shape::Inside => format!("{}[\"{text}\"]", node.id),
        Shape::Outside => format!("{}([\"{text}\"])", node.id),
    }
}

/// Writes all characters that can have a meaning as entities, such as `#34;`. Quotes are not enough: Mermaid finds directives, HTML,
/// Markdown and icons inside of them, and even the statement `direction TB`.
fn escaped(name: &str) -> String {
    let characters: Vec<char> = name.chars().collect();
    let is_word = |index: Option<usize>| {
        index.and_then(|index| characters.get(index)).is_some_and(|character| character.is_alphanumeric())
    };
    let write = |(index, character): (usize, &char)| {
        let joins_words = is_word(index.checked_sub(1)) && is_word(Some(index + 1));
        if character.is_alphanumeric() || (joins_words && " -_./".contains(*character)) {
            character.to_string()
        } else {
            format!("#{};", u32::from(*character))
        }
    };
    characters.iter().enumerate().map(write).collect::<String>().replace("direction ", "direction#32;")
}
