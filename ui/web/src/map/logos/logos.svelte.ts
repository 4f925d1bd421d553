/** Gives nodes their logos, as soon as `logo-table.ts` is loaded. */
import type { NodeSummary } from "../../core/protocol/protocol";

/** A path to fill, in a square from 0 to {@link LOGO_SIDE}. `data` has the same path for SVG. */
export type Logo = Path2D & { name: string; data: string };

export const LOGO_SIDE = 24;

let table = $state.raw<typeof import("./logo-table")>();

/** The map asks for each node in each frame. */
const byNode = new WeakMap<NodeSummary, Logo | null>();
const byIcon = new WeakMap<object, Logo>();

/** If this fails, the nodes keep their glyphs. */
export async function loadLogos(): Promise<void> {
  table = await import("./logo-table").catch(() => undefined);
}

/** `null` if the node has no logo, or if the logos are not loaded yet. */
export function logoOf(node: NodeSummary): Logo | null {
  if (!table) return null;
  if (!byNode.has(node)) {
    const icon = table.findLogo(node);
    if (icon && !byIcon.has(icon))
      byIcon.set(icon, Object.assign(new Path2D(icon.path), { name: icon.slug, data: icon.path }));
    byNode.set(node, (icon && byIcon.get(icon)) ?? null);
  }
  return byNode.get(node) ?? null;
}
