//! Arranges nodes and lanes from top to bottom.
//!
//! An *item* is a node or a lane. A *block* is a rectangle that covers some columns: a group with its items, or one item without a
//! group. Blocks never overlap. Each round moves the items within their blocks, and then the blocks, towards the mean height of
//! their neighbours. The round with the flattest edges is the result.

use std::collections::BTreeSet;
use std::ops::Range;

/// The number of rounds is fixed, so the time depends only on the size of the diagram.
const ROUNDS: usize = 16;

/// Free room above and below a node, a lane and a group.
const NODE_MARGIN: i64 = 8;
const LANE_MARGIN: i64 = 6;
const GROUP_MARGIN: i64 = 10;

/// The height that an item without edges wants. It is the last one in its column, and pushes no other item away.
const FAR_BELOW: i64 = 1 << 40;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Item {
    column: usize,
    height: i64,
    margin: i64,
    block: usize,
    /// Distance from the top of its block. Both tops include the margins.
    offset: i64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Block {
    columns: Range<usize>,
    /// The room above and below the items, including `margin`.
    above: i64,
    below: i64,
    margin: i64,
    /// The items in each of its columns.
    cells: Vec<Vec<usize>>,
    top: i64,
    size: i64,
}

#[derive(Debug, Default)]
pub(super) struct Rows {
    items: Vec<Item>,
    blocks: Vec<Block>,
    /// For each item, the items in adjacent columns to which an edge leads.
    neighbours: Vec<BTreeSet<usize>>,
}

/// Something that wants to be at a height.
struct Wish {
    index: usize,
    top: i64,
    size: i64,
    columns: Range<usize>,
}

impl Item {
    pub(super) fn node(column: usize, height: i64) -> Self {
        Self { column, height, margin: NODE_MARGIN, ..Self::default() }
    }

    pub(super) fn lane(column: usize) -> Self {
        Self { column, margin: LANE_MARGIN, ..Self::default() }
    }

    fn size(&self) -> i64 {
        self.height + 2 * self.margin
    }
}

impl Block {
    /// A group. `above` and `below` are the room between its border and its items.
    pub(super) fn with_border(columns: Range<usize>, above: i64, below: i64) -> Self {
        Self { above: above + GROUP_MARGIN, below: below + GROUP_MARGIN, margin: GROUP_MARGIN, ..Self::bare(columns) }
    }

    fn bare(columns: Range<usize>) -> Self {
        Self { cells: vec![Vec::new(); columns.len()], columns, ..Self::default() }
    }
}

impl Rows {
    pub(super) fn add_block(&mut self, block: Block) -> usize {
        self.blocks.push(block);
        self.blocks.len() - 1
    }

    /// Returns the index of the item. Without a `block`, the item gets one of its own.
    pub(super) fn add_item(&mut self, item: Item, block: Option<usize>) -> usize {
        let index = self.items.len();
        let block = block.unwrap_or_else(|| self.add_block(Block::bare(item.column..item.column + 1)));
        let Block { columns, cells, .. } = &mut self.blocks[block];
        cells[item.column - columns.start].push(index);
        self.items.push(Item { block, ..item });
        self.neighbours.push(BTreeSet::new());
        index
    }

    pub(super) fn link(&mut self, one: usize, other: usize) {
        self.neighbours[one].insert(other);
        self.neighbours[other].insert(one);
    }

    /// Makes an item at least this high.
    pub(super) fn grow(&mut self, item: usize, height: i64) {
        self.items[item].height = self.items[item].height.max(height);
    }

    /// Places everything below `top`. Returns the lowest height that is in use.
    pub(super) fn arrange(&mut self, top: i64) -> i64 {
        (0..self.blocks.len()).for_each(|block| self.stack_items(block));
        let (linked, loose): (Vec<usize>, Vec<usize>) =
            (0..self.blocks.len()).partition(|block| self.outer_links(*block).next().is_some());
        let mut best = (i64::MAX, Vec::new(), Vec::new());
        for round in 0..ROUNDS {
            self.move_blocks(&linked);
            (0..self.blocks.len()).for_each(|block| self.move_items(block, round % 2 == 1));
            let slopes = self.slopes();
            if slopes < best.0 {
                best = (slopes, self.items.clone(), self.blocks.iter().map(|block| block.top).collect());
            }
        }
        self.items = best.1;
        self.blocks.iter_mut().zip(best.2).for_each(|(block, top)| block.top = top);
        self.close_gaps(linked, loose, top)
    }

    pub(super) fn column(&self, item: usize) -> usize {
        self.items[item].column
    }

    pub(super) fn middle(&self, item: usize) -> i64 {
        let item = &self.items[item];
        self.blocks[item.block].top + item.offset + item.size() / 2
    }

    pub(super) fn item_extent(&self, item: usize) -> Range<i64> {
        let item = &self.items[item];
        let top = self.blocks[item.block].top + item.offset + item.margin;
        top..top + item.height
    }

    pub(super) fn block_extent(&self, block: usize) -> Range<i64> {
        let Block { top, size, margin, .. } = self.blocks[block];
        top + margin..top + size - margin
    }

    /// Puts the items of a block below each other. The block gets the size of its fullest column.
    fn stack_items(&mut self, block: usize) {
        let block = &mut self.blocks[block];
        for cell in &block.cells {
            let mut offset = block.above;
            for item in cell {
                self.items[*item].offset = offset;
                offset += self.items[*item].size();
            }
            block.size = block.size.max(offset + block.below);
        }
    }

    /// The links from the items of a block to items of other blocks.
    fn outer_links(&self, block: usize) -> impl Iterator<Item = (usize, usize)> {
        let items = self.blocks[block].cells.iter().flatten();
        let links = items.flat_map(|item| self.neighbours[*item].iter().map(move |other| (*item, *other)));
        links.filter(move |(_, other)| self.items[*other].block != block)
    }

    fn move_blocks(&mut self, blocks: &[usize]) {
        let mut wishes = Vec::new();
        for &index in blocks {
            let shift = mean(self.outer_links(index).map(|(own, other)| self.middle(other) - self.middle(own)));
            let block = &mut self.blocks[index];
            // Later blocks see this move. Otherwise two neighbours would only swap their heights.
            block.top += shift.unwrap_or(0);
            wishes.push(Wish { index, top: block.top, size: block.size, columns: block.columns.clone() });
        }
        for wish in separated(wishes) {
            self.blocks[wish.index].top = wish.top;
        }
    }

    fn move_items(&mut self, block: usize, from_the_right: bool) {
        let Block { top, size, above, below, .. } = self.blocks[block];
        let count = self.blocks[block].cells.len();
        for cell in (0..count).map(|cell| if from_the_right { count - 1 - cell } else { cell }) {
            let wish = |&index: &usize| {
                let middle = mean(self.neighbours[index].iter().map(|other| self.middle(*other)));
                let own_size = self.items[index].size();
                Wish {
                    index,
                    top: middle.map_or(FAR_BELOW, |it| it - top) - own_size / 2,
                    size: own_size,
                    columns: 0..1,
                }
            };
            let wishes = separated(self.blocks[block].cells[cell].iter().map(wish).collect());
            let mut first = above;
            let mut last = size - below - wishes.iter().map(|wish| wish.size).sum::<i64>();
            for wish in wishes {
                self.items[wish.index].offset = wish.top.clamp(first, last);
                first += wish.size;
                last += wish.size;
            }
        }
    }

    /// The sum of the differences in height between all neighbours.
    fn slopes(&self) -> i64 {
        let of_item = |(item, others): (usize, &BTreeSet<usize>)| {
            others.iter().map(|other| (self.middle(item) - self.middle(*other)).abs()).sum::<i64>()
        };
        self.neighbours.iter().enumerate().map(of_item).sum()
    }

    /// Moves the `linked` blocks up to `top`, removes empty rows between them, and puts the `loose` blocks below them. Returns the
    /// lowest height that is in use.
    fn close_gaps(&mut self, mut linked: Vec<usize>, loose: Vec<usize>, top: i64) -> i64 {
        let count = self.blocks.iter().map(|block| block.columns.end).max().unwrap_or(0);
        let mut bottoms = vec![top; count];
        linked.sort_by_key(|block| self.blocks[*block].top);
        let mut shift = linked.first().map_or(0, |block| self.blocks[*block].top - top);
        let mut lowest = top;
        for block in linked {
            let block = &mut self.blocks[block];
            shift = shift.max(block.top - lowest);
            block.top -= shift;
            bottoms[block.columns.clone()].fill(block.top + block.size);
            lowest = lowest.max(block.top + block.size);
        }
        // Edges can run between the linked blocks, but never through a column. So each column is free below its last block.
        for block in loose {
            let block = &mut self.blocks[block];
            block.top = bottoms[block.columns.clone()].iter().copied().fold(top, i64::max);
            bottoms[block.columns.clone()].fill(block.top + block.size);
        }
        bottoms.into_iter().fold(top, i64::max)
    }
}

/// Orders wishes from top to bottom, and moves them apart until none overlap. One solution only pushes down, and another only pushes
/// up. The mean of both has no overlaps either, and prefers no direction.
fn separated(mut wishes: Vec<Wish>) -> Vec<Wish> {
    wishes.sort_by_key(|wish| (2 * wish.top + wish.size, wish.index));
    let count = wishes.iter().map(|wish| wish.columns.end).max().unwrap_or(0);
    let mut bottoms = vec![i64::MIN; count];
    let push_down = |wish: &Wish| {
        let top = bottoms[wish.columns.clone()].iter().copied().fold(wish.top, i64::max);
        bottoms[wish.columns.clone()].fill(top + wish.size);
        top
    };
    let pushed_down: Vec<i64> = wishes.iter().map(push_down).collect();
    let mut tops = vec![i64::MAX; count];
    for (wish, down) in wishes.iter_mut().zip(pushed_down).rev() {
        let up = tops[wish.columns.clone()].iter().copied().fold(wish.top + wish.size, i64::min) - wish.size;
        tops[wish.columns.clone()].fill(up);
        wish.top = (down + up).div_euclid(2);
    }
    wishes
}

/// `None` if there are no values.
pub(super) fn mean(values: impl Iterator<Item = i64>) -> Option<i64> {
    let (sum, count) = values.fold((0_i64, 0), |(sum, count), value| (sum + value, count + 1));
    sum.checked_div(count)
}
