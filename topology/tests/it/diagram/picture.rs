//! The geometry of the SVG picture, for random graphs with cycles and groups.

use proptest::collection::vec;
use proptest::prelude::*;
use topology::export::diagram::{DiagramFormat, Grouping};

use super::{graph, text};

/// Left, top, right and bottom.
type Area = [i64; 4];

fn numbers(text: &str) -> Vec<i64> {
    text.split(|character: char| !character.is_ascii_digit() && character != '-').flat_map(str::parse).collect()
}

/// The lines of the elements with this class, each with its rectangle.
fn areas<'a>(svg: &'a str, class: &str) -> Vec<(&'a str, Area)> {
    let area = |line: &'a str| {
        let numbers = numbers(line.split_once("<rect").expect("a rectangle").1);
        (line, [numbers[0], numbers[1], numbers[0] + numbers[2], numbers[1] + numbers[3]])
    };
    svg.lines().filter(|line| line.starts_with(&format!("<g class=\"{class}"))).map(area).collect()
}

/// For each line and curve of an edge, the area between its ends. A curve does not leave this area.
fn segments(line: &str) -> Vec<Area> {
    let path = line.split('"').nth(3).expect("the attribute d");
    let mut points: Vec<[i64; 2]> = Vec::new();
    for part in path.split('C').map(numbers) {
        let [.., x, y, end] = part[..] else { panic!("{path} has a part without a line") };
        points.extend([[x, y], [end, y]]);
    }
    let area = |[a, b]: [[i64; 2]; 2]| [a[0].min(b[0]), a[1].min(b[1]), a[0].max(b[0]), a[1].max(b[1])];
    points.windows(2).map(|ends| area([ends[0], ends[1]])).collect()
}

fn overlap(a: Area, b: Area) -> bool {
    a[0] < b[2] && b[0] < a[2] && a[1] < b[3] && b[1] < a[3]
}

fn contains(outer: Area, inner: Area) -> bool {
    outer[0] < inner[0] && outer[1] < inner[1] && inner[2] < outer[2] && inner[3] < outer[3]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn nothing_overlaps_and_no_edge_runs_through_a_node(
        projects in vec(0..4_usize, 0..24),
        edges in vec((0..24_usize, 0..24_usize), 0..60),
    ) {
        let edges = edges.into_iter().filter(|(client, server)| *client.max(server) < projects.len());
        let svg = text(&graph(&projects, edges), Grouping::Project, DiagramFormat::Svg);
        let (nodes, groups) = (areas(&svg, "node"), areas(&svg, "group"));
        let size = numbers(svg.split_once("viewBox").expect("a size").1);
        prop_assert_eq!(nodes.len(), projects.len());
        for list in [&nodes, &groups] {
            for (index, (line, area)) in list.iter().enumerate() {
                prop_assert!(contains([0, 0, size[2], size[3]], *area), "{line}");
                prop_assert!(list[..index].iter().all(|(_, other)| !overlap(*area, *other)), "{line}");
            }
        }
        for (group, border) in &groups {
            let project = group.trim_end_matches("</text></g>").rsplit('>').next().expect("a name");
            for (node, area) in &nodes {
                let is_member = node.contains(&format!("<title>{project}/"));
                prop_assert_eq!([contains(*border, *area), overlap(*border, *area)], [is_member; 2], "{}", node);
            }
        }
        for edge in svg.lines().filter(|line| line.starts_with("<path class=\"edge\"")) {
            for segment in segments(edge) {
                prop_assert!(nodes.iter().all(|(_, area)| !overlap(segment, *area)), "{edge}");
            }
        }
    }
}
