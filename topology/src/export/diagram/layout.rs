//! The positions in the picture of a diagram: a layered layout from left to right, after Sugiyama, Tagawa and Toda (1981).
//!
//! ```text
//!  column 0       column 1         column 2
//!             ┌─ group ─────────────────────────┐
//!  [client] ──┼─80─▶[ web ] ───────5432─▶[ db ] │
//!       └─────┼──────lane─────────┘             │
//!             └─────────────────────────────────┘
//! ```
//!
//! 1. [`columns`] puts each node into a column, with clients to the left of their servers. In a cycle, one edge leads to the left.
//! 2. An edge gets a *lane* in each column that it passes. A lane takes room like a node, and edges bend only between columns. So no
//!    edge runs through a node. Edges to the same ports of a server share their lanes, their label and their arrow.
//! 3. [`rows`] orders the nodes and lanes from top to bottom, so that edges are short and groups do not overlap.
//!
//! All numbers are whole pixels, so each machine gets the same result.

mod columns;
mod rows;
pub(super) mod text;

use std::collections::BTreeMap;
use std::ops::Range;

use super::{Diagram, DiagramTooLarge, Edge};
use columns::Columns;
use rows::{Block, Item, Rows};

/// Maximum number of columns that all edges together pass. This limits the time of a layout and the size of its picture.
const LANES_MAX: usize = 30_000;

const MARGIN: i64 = 24;
const NODE_WIDTH_MIN: i64 = 88;
const NODE_PADDING: i64 = 14;
const GROUP_PADDING: i64 = 14;
const GROUP_TITLE_HEIGHT: i64 = 26;

/// Room for the curves between two columns.
const COLUMN_GAP: i64 = 72;

/// Distance between two anchors on a side of a node. A label fits between them.
const ANCHOR_GAP: i64 = 17;

/// Room for the arrow between a label and its node.
pub(super) const ARROW_ROOM: i64 = 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Point {
    pub(super) x: i64,
    pub(super) y: i64,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Rectangle {
    pub(super) x: i64,
    pub(super) y: i64,
    pub(super) width: i64,
    pub(super) height: i64,
}

/// The lists have the order of those in the diagram.
#[derive(Debug)]
pub(super) struct Layout {
    pub(super) width: i64,
    pub(super) height: i64,
    pub(super) groups: Vec<Rectangle>,
    pub(super) nodes: Vec<Rectangle>,
    /// Each edge as horizontal lines, from the client to the server. Curves join the lines.
    pub(super) edges: Vec<Vec<[Point; 2]>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Side {
    Left,
    Right,
}

/// A point on a side of a node at which edges begin or end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Anchor<'a> {
    node: usize,
    side: Side,
    /// The label of the edges that end here. `None` if edges begin here.
    ports: Option<&'a str>,
}

/// The way of an edge.
struct Route<'a> {
    from: Anchor<'a>,
    /// Indexes of items: the client, the lanes, and the server.
    items: Vec<usize>,
    to: Anchor<'a>,
}

/// The horizontal extent of a column.
#[derive(Clone, Debug)]
struct Column {
    nodes: Range<i64>,
    /// Includes the labels on both sides of the nodes.
    all: Range<i64>,
}

impl Layout {
    pub(super) fn of(diagram: &Diagram) -> Result<Self, DiagramTooLarge> {
        let columns = Columns::of(diagram);
        let lanes = |edge: &Edge| columns.of_node[edge.client].abs_diff(columns.of_node[edge.server]) - 1;
        if diagram.edges.iter().map(lanes).sum::<usize>() > LANES_MAX {
            return Err(DiagramTooLarge::LongEdges);
        }
        let mut builder = Builder::new(diagram, &columns);
        let routes: Vec<Route<'_>> = diagram.edges.iter().map(|edge| builder.route(edge)).collect();
        Ok(builder.finish(&routes))
    }
}

/// The first items of `rows` are the nodes, and its first blocks are the groups.
struct Builder<'a> {
    diagram: &'a Diagram,
    columns: &'a Columns,
    rows: Rows,
    /// The items of lanes, by the end of their edges, their column and their group.
    lanes: BTreeMap<(Anchor<'a>, usize, Option<usize>), usize>,
    /// For each anchor, the items that its edges reach next.
    anchors: BTreeMap<Anchor<'a>, Vec<usize>>,
}

impl<'a> Builder<'a> {
    fn new(diagram: &'a Diagram, columns: &'a Columns) -> Self {
        let mut rows = Rows::default();
        for range in &columns.of_group {
            rows.add_block(Block::with_border(range.clone(), GROUP_TITLE_HEIGHT, GROUP_PADDING / 2));
        }
        for (node, column) in diagram.nodes.iter().zip(&columns.of_node) {
            rows.add_item(Item::node(*column, if node.detail.is_empty() { 34 } else { 46 }), node.group);
        }
        Self { diagram, columns, rows, lanes: BTreeMap::new(), anchors: BTreeMap::new() }
    }

    fn route(&mut self, edge: &'a Edge) -> Route<'a> {
        let [start, end] = [edge.client, edge.server].map(|node| self.columns.of_node[node]);
        let (leaves, enters, passed): (_, _, Vec<usize>) = if start < end {
            (Side::Right, Side::Left, (start + 1..end).collect())
        } else {
            (Side::Left, Side::Right, (end + 1..start).rev().collect())
        };
        let from = Anchor { node: edge.client, side: leaves, ports: None };
        let to = Anchor { node: edge.server, side: enters, ports: Some(&edge.ports) };
        let mut items = vec![edge.client];
        items.extend(passed.into_iter().map(|column| self.lane(edge, to, column)));
        items.push(edge.server);
        items.windows(2).for_each(|pair| self.rows.link(pair[0], pair[1]));
        self.anchors.entry(from).or_default().push(items[1]);
        self.anchors.entry(to).or_default().push(items[items.len() - 2]);
        Route { from, items, to }
    }

    /// A lane is inside the group of the server or of the client, if one of these covers its column.
    fn lane(&mut self, edge: &Edge, to: Anchor<'a>, column: usize) -> usize {
        let mut groups = [edge.server, edge.client].into_iter().filter_map(|node| self.diagram.nodes[node].group);
        let group = groups.find(|group| self.columns.of_group[*group].contains(&column));
        *self.lanes.entry((to, column, group)).or_insert_with(|| self.rows.add_item(Item::lane(column), group))
    }

    fn finish(mut self, routes: &[Route<'a>]) -> Layout {
        for side in self.sides() {
            self.rows.grow(side[0].node, (side.len() as i64 + 1) * ANCHOR_GAP);
        }
        let height = self.rows.arrange(MARGIN) + MARGIN;
        let columns = self.horizontal_extents();
        let group = |(index, range): (usize, &Range<usize>)| {
            let (left, right) = (columns[range.start].all.start, columns[range.end - 1].all.end);
            Rectangle::of(left - GROUP_PADDING..right + GROUP_PADDING, self.rows.block_extent(index))
        };
        let node = |(index, column): (usize, &usize)| {
            Rectangle::of(columns[*column].nodes.clone(), self.rows.item_extent(index))
        };
        let heights = self.anchor_heights();
        Layout {
            width: columns.last().map_or(MARGIN, |column| column.all.end) + GROUP_PADDING + MARGIN,
            height,
            groups: self.columns.of_group.iter().enumerate().map(group).collect(),
            nodes: self.columns.of_node.iter().enumerate().map(node).collect(),
            edges: routes.iter().map(|route| self.lines(route, &columns, &heights)).collect(),
        }
    }

    /// The anchors of each side that has any.
    fn sides(&self) -> Vec<Vec<Anchor<'a>>> {
        let anchors: Vec<Anchor<'a>> = self.anchors.keys().copied().collect();
        anchors.chunk_by(|a, b| (a.node, a.side) == (b.node, b.side)).map(<[_]>::to_vec).collect()
    }

    /// The anchors of a side have the order of the items that they lead to.
    fn anchor_heights(&self) -> BTreeMap<Anchor<'a>, i64> {
        let mut heights = BTreeMap::new();
        for mut side in self.sides() {
            side.sort_by_cached_key(|anchor| rows::mean(self.anchors[anchor].iter().map(|it| self.rows.middle(*it))));
            let first = self.rows.middle(side[0].node) - (side.len() as i64 - 1) * ANCHOR_GAP / 2;
            heights.extend(side.into_iter().zip((0..).map(|number| first + number * ANCHOR_GAP)));
        }
        heights
    }

    /// All nodes of a column have the same width.
    fn horizontal_extents(&self) -> Vec<Column> {
        let mut widths = vec![NODE_WIDTH_MIN; self.columns.count];
        for (node, column) in self.diagram.nodes.iter().zip(&self.columns.of_node) {
            let needed = text::width(&node.label, text::LABEL).max(text::width(&node.detail, text::SMALL));
            widths[*column] = widths[*column].max(needed + 2 * NODE_PADDING);
        }
        for (group, range) in self.diagram.groups.iter().zip(&self.columns.of_group) {
            let share = text::width(&group.label, text::LABEL) / range.len() as i64;
            widths[range.clone()].iter_mut().for_each(|width| *width = share.max(*width));
        }
        let mut label_widths = vec![[0, 0]; self.columns.count];
        for anchor in self.anchors.keys() {
            let width = &mut label_widths[self.columns.of_node[anchor.node]][anchor.side as usize];
            *width = anchor.ports.map_or(0, |ports| text::width(ports, text::SMALL) + ARROW_ROOM).max(*width);
        }
        let mut x = MARGIN + GROUP_PADDING;
        let column = |(width, [left, right]): (i64, [i64; 2])| {
            let column = Column { nodes: x + left..x + left + width, all: x..x + left + width + right };
            x = column.all.end + COLUMN_GAP;
            column
        };
        widths.into_iter().zip(label_widths).map(column).collect()
    }

    fn lines(&self, route: &Route<'a>, columns: &[Column], heights: &BTreeMap<Anchor<'a>, i64>) -> Vec<[Point; 2]> {
        let outwards = |anchor: Anchor<'a>| {
            let Column { nodes, all } = &columns[self.columns.of_node[anchor.node]];
            let ends = if anchor.side == Side::Left { [nodes.start, all.start] } else { [nodes.end, all.end] };
            ends.map(|x| Point { x, y: heights[&anchor] })
        };
        let lane = |item: &usize| {
            let all = &columns[self.rows.column(*item)].all;
            let ends = if route.from.side == Side::Right { [all.start, all.end] } else { [all.end, all.start] };
            ends.map(|x| Point { x, y: self.rows.middle(*item) })
        };
        let lanes = route.items[1..route.items.len() - 1].iter().map(lane);
        let [tip, before_tip] = outwards(route.to);
        std::iter::once(outwards(route.from)).chain(lanes).chain([[before_tip, tip]]).collect()
    }
}

impl Rectangle {
    fn of(x: Range<i64>, y: Range<i64>) -> Self {
        Self { x: x.start, y: y.start, width: x.end - x.start, height: y.end - y.start }
    }
}
