//! Writes a diagram as an SVG picture. It contains no scripts, and refers to no other files.

use std::collections::BTreeMap;

use super::layout::{ARROW_ROOM, Layout, Point, Rectangle, text};
use super::{Diagram, Node, Shape};

/// The colours are those of the page. The font sizes are those of [`text`].
const STYLE: &str = include_str!("svg.css").trim_ascii();

pub(super) fn lines(diagram: &Diagram, layout: &Layout) -> Vec<String> {
    let Layout { width, height, .. } = layout;
    let mut lines = vec![
        format!(
            r#"<svg xmlns="http://www.w3.org/2000/svg" class="scope-map" width="{width}" height="{height}" viewBox="0 0 {width} {height}" role="img">"#
        ),
        format!("<title>{}</title>", diagram.title()),
        "<desc>Arrows lead from clients to servers, and show the ports of the servers.</desc>".to_owned(),
        format!("<style>\n{STYLE}\n</style>"),
        format!(r#"<rect class="background" width="{width}" height="{height}"/>"#),
    ];
    for (group, area) in diagram.groups.iter().zip(&layout.groups) {
        let title = label("name", area.x + 14, area.y + 22, &group.label);
        lines.push(format!(r#"<g class="group">{}{title}</g>"#, rectangle(area, 12)));
    }
    let mut arrows = BTreeMap::new();
    for (edge, route) in diagram.edges.iter().zip(&layout.edges) {
        let [client, server] = [edge.client, edge.server].map(|end| full_name(diagram, &diagram.nodes[end]));
        let title = format!("<title>{client} → {server}: {}</title>", edge.ports);
        lines.push(format!(r#"<path class="edge" d="{}">{title}</path>"#, path(route)));
        arrows.extend(route.last().map(|last| (*last, &edge.ports)));
    }
    lines.extend(arrows.into_iter().map(|(line, ports)| arrow(line, ports)));
    lines.extend(diagram.nodes.iter().zip(&layout.nodes).map(|(it, area)| node(diagram, it, area)));
    lines.push("</svg>".to_owned());
    lines
}

fn node(diagram: &Diagram, node: &Node, area: &Rectangle) -> String {
    let (x, y) = (area.x + area.width / 2, area.y + area.height / 2);
    let labels = if node.detail.is_empty() {
        label("name", x, y + 4, &node.label)
    } else {
        label("name", x, y - 2, &node.label) + &label("detail", x, y + 13, &node.detail)
    };
    let (class, radius) = match node.shape {
        Shape::Inside => ("node", 6),
        Shape::Outside => ("node outside", 17),
    };
    format!(r#"<g class="{class}"><title>{}</title>{}{labels}</g>"#, full_name(diagram, node), rectangle(area, radius))
}

/// The escaped name in a tooltip, for example `shop/web` or `db (alpha)`.
fn full_name(diagram: &Diagram, node: &Node) -> String {
    let group = node.group.map(|group| format!("{}/", diagram.groups[group].label)).unwrap_or_default();
    let detail = if node.detail.is_empty() { String::new() } else { format!(" ({})", node.detail) };
    escaped(&format!("{group}{}{detail}", node.label))
}

/// Joins horizontal lines by curves.
fn path(route: &[[Point; 2]]) -> String {
    let mut path = String::new();
    let mut previous: Option<Point> = None;
    for [start, end] in route {
        path += &match previous.replace(*end) {
            None => format!("M{} {}H{}", start.x, start.y, end.x),
            Some(from) => {
                let middle = (from.x + start.x) / 2;
                format!("C{middle} {} {middle} {y} {} {y}H{}", from.y, start.x, end.x, y = start.y)
            }
        };
    }
    path
}

/// The arrow at the end of a line, and the ports above the line.
fn arrow([start, tip]: [Point; 2], ports: &str) -> String {
    let (back, class) = if start.x < tip.x { (-1, "ports left") } else { (1, "ports") };
    let ports = label(class, tip.x + back * ARROW_ROOM, tip.y - 4, ports);
    format!(r#"<path class="arrow" d="M{} {}l{} -4v8z"/>{ports}"#, tip.x, tip.y, back * 8)
}

fn rectangle(Rectangle { x, y, width, height }: &Rectangle, radius: i64) -> String {
    format!(r#"<rect x="{x}" y="{y}" width="{width}" height="{height}" rx="{radius}"/>"#)
}

fn label(class: &str, x: i64, y: i64, content: &str) -> String {
    format!(r#"<text class="{class}" x="{x}" y="{y}">{}</text>"#, escaped(&text::shown(content)))
}

/// Escapes the content of an element. Names never appear in attributes.
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
