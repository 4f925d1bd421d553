/** Width of the details panel. Its tables must fit without sideways scrolling, and the map must keep most of the page. */

/** Pages up to this width have no space beside the panel. The panel covers the whole map there. */
const NARROW_PX = 760;

const WIDTH_PX = { min: 420, max: 560 };
const SHARE_OF_PAGE = 0.4;

/** Width of the panel with its margin, in pixels. 0 if it covers the whole map. */
export function panelWidth(pageWidth: number): number {
  if (pageWidth <= NARROW_PX) return 0;
  return Math.round(Math.min(WIDTH_PX.max, Math.max(WIDTH_PX.min, pageWidth * SHARE_OF_PAGE)));
}
