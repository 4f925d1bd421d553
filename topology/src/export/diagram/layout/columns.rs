//! Puts the nodes of a diagram into columns. The two ends of an edge are never in the same column.

use std::ops::Range;

use crate::export::diagram::Diagram;

/// A group gets further columns if its nodes without edges would fill more rows than this.
const LOOSE_ROWS: usize = 3;

#[derive(Debug)]
pub(super) struct Columns {
    pub(super) count: usize,
    pub(super) of_node: Vec<usize>,
    /// The columns that the box of each group covers. No range is empty.
    pub(super) of_group: Vec<Range<usize>>,
}

impl Columns {
    pub(super) fn of(diagram: &Diagram) -> Self {
        let connected = connected_columns(diagram);
        // Nodes are about four times as wide as high. So this number of columns gives a square, if there are few edges.
        let count =
            connected.iter().flatten().map(|column| column + 1).fold(connected.len().isqrt().div_ceil(2), usize::max);
        let mut columns = Self { count, of_node: Vec::new(), of_group: Vec::new() };
        // Nodes and groups without edges stand side by side, in rows.
        let mut next = 0;
        let mut free_start = |width: usize| {
            let start = if next + width > count { 0 } else { next };
            next = start + width;
            start
        };
        let (ungrouped, mut rest) = connected.split_at(diagram.nodes_in(None).len());
        columns.of_node.extend(ungrouped.iter().map(|column| column.unwrap_or_else(|| free_start(1))));
        for group in 0..diagram.groups.len() {
            let (members, later) = rest.split_at(diagram.nodes_in(Some(group)).len());
            columns.add_group(members, &mut free_start);
            rest = later;
        }
        columns
    }

    /// `members` has the columns of the nodes with edges. Each other node goes to the column of the group that has the fewest nodes.
    fn add_group(&mut self, members: &[Option<usize>], free_start: &mut impl FnMut(usize) -> usize) {
        let loose = members.iter().filter(|column| column.is_none()).count();
        let width = loose.div_ceil(LOOSE_ROWS).min(self.count);
        let used = || members.iter().flatten().copied();
        let start = used().min().unwrap_or_else(|| free_start(width)).min(self.count - width);
        let end = used().map(|column| column + 1).fold(start + width, usize::max);
        let mut sizes = vec![0; end - start];
        used().for_each(|column| sizes[column - start] += 1);
        let mut emptiest = || {
            let index = (0..sizes.len()).min_by_key(|index| sizes[*index]).expect("a group has a node");
            sizes[index] += 1;
            start + index
        };
        self.of_node.extend(members.iter().map(|column| column.unwrap_or_else(&mut emptiest)));
        self.of_group.push(start..end);
    }
}

/// The column of each node that has an edge.
fn connected_columns(diagram: &Diagram) -> Vec<Option<usize>> {
    let order = clients_first(diagram);
    let mut position = vec![0; order.len()];
    order.iter().enumerate().for_each(|(index, node)| position[*node] = index);
    let (mut earlier, mut later) = (vec![Vec::new(); order.len()], vec![Vec::new(); order.len()]);
    for edge in &diagram.edges {
        let mut ends = [edge.client, edge.server];
        ends.sort_by_key(|node| position[*node]);
        later[ends[0]].push(ends[1]);
        earlier[ends[1]].push(ends[0]);
    }
    let mut columns = vec![0; order.len()];
    for &node in &order {
        columns[node] = earlier[node].iter().map(|other| columns[*other] + 1).max().unwrap_or(0);
    }
    // A node moves to the right if this shortens more edges than it lengthens. Servers with no other edge move with it.
    let follows = |node: &usize| earlier[*node].len() == 1 && later[*node].is_empty();
    for &node in order.iter().rev() {
        let (followers, others): (Vec<usize>, Vec<usize>) = later[node].iter().partition(|other| follows(other));
        if others.len() > earlier[node].len() {
            columns[node] = others.iter().map(|other| columns[*other] - 1).min().unwrap_or(0);
            followers.into_iter().for_each(|follower| columns[follower] = columns[node] + 1);
        }
    }
    let has_edge = |node: usize| !(earlier[node].is_empty() && later[node].is_empty());
    columns.into_iter().enumerate().map(|(node, column)| has_edge(node).then_some(column)).collect()
}

/// All nodes, with each client before its servers, except in cycles. This is the reverse postorder of a depth-first search.
fn clients_first(diagram: &Diagram) -> Vec<usize> {
    let count = diagram.nodes.len();
    let (mut servers, mut clients) = (vec![Vec::new(); count], vec![0; count]);
    for edge in &diagram.edges {
        servers[edge.client].push(edge.server);
        clients[edge.server] += 1;
    }
    let mut roots: Vec<usize> = (0..count).collect();
    roots.sort_by_key(|node| clients[*node]);
    let (mut order, mut is_seen) = (Vec::new(), vec![false; count]);
    for root in roots {
        let mut path = Vec::from_iter((!std::mem::replace(&mut is_seen[root], true)).then_some(root));
        while let Some(&node) = path.last() {
            match servers[node].pop() {
                Some(server) if is_seen[server] => {}
                Some(server) => {
                    is_seen[server] = true;
                    path.push(server);
                }
                None => order.extend(path.pop()),
            }
        }
    }
    order.reverse();
    order
}
