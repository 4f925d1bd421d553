/** Describes the nodes of the map to the layout. */
import { LEFT } from "../../core/overview/box-names";
import { NODE_RADIUS, type LayoutNode } from "../layout/geometry";
import { stateOf } from "../../core/model/collections";
import type { Folding } from "../../core/overview/folding";
import type { NodeSummary } from "../../core/protocol/protocol";
import { each, type Steps } from "../../core/steps";

/** Width of a node with its label, in map units. Longer labels are cut. */
const WIDTH_MIN = 2 * NODE_RADIUS + 14;
const WIDTH_MAX = 160;

/** Minimum width of the clients outside the cluster. It has room for their second line. */
const OUTSIDE_WIDTH_MIN = 140;

/** Minimum width of a card. It has room for a size and a trouble. */
const CARD_WIDTH_MIN = 128;

/** Width of a state such as `2 of 2 ready`, which is below the name of each pod and workload. */
const STATE_WIDTH = 62;

/** Space between a label and the labels beside it. */
export const LABEL_SPACE = 10;

/** `textWidth` returns the width of a label in map units. */
export function* layoutNodes(
  nodes: ReadonlyMap<string, NodeSummary>,
  { shown }: Folding,
  textWidth: (label: string) => number,
): Steps<LayoutNode[]> {
  const found: LayoutNode[] = [];
  yield* each(nodes.values(), (node) => {
    const { id, rank, label } = node;
    const { name = label, box = "", part } = shown.get(id) ?? {};
    const least = part ? CARD_WIDTH_MIN : box === LEFT ? OUTSIDE_WIDTH_MIN : WIDTH_MIN;
    // The title of a card has a larger font.
    const text = Math.max(textWidth(label) * (part ? 1.3 : 1), stateOf(node) ? STATE_WIDTH : 0);
    // `shop-2` comes before `shop-10`.
    const order = part ? label.replace(/\d+/g, (digits) => digits.padStart(6, "0")) : label;
    const width = Math.min(WIDTH_MAX, Math.max(least, Math.ceil(text) + LABEL_SPACE));
    found.push({ id, sort: `${rank}\u0000${order}`, name, box, width, isCard: !!part });
  });
  return found;
}
