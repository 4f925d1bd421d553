/** Gives the map the fill levels of its nodes. A closed box shows the level of its fullest node. */
import { formatMetricShort } from "../model/format";
import type { FillLevel } from "../model/metrics";
import { boundsOnScreen } from "../scene/areas";
import type { SceneArea } from "../scene/elements";
import type { Frame, MetricLayer } from "../scene/frame";
import type { Scene } from "../scene/scene";

/** Opacity of the fill of a box. Its title must stay readable. */
const BOX_ALPHA = 0.16;

export class FillLayer implements MetricLayer {
  /** The boxes for which `highest` was computed. Each layout has a new list. */
  private areas: readonly SceneArea[] | undefined;
  private readonly highest = new Map<SceneArea, FillLevel>();

  constructor(readonly levels: ReadonlyMap<string, FillLevel>) {}

  drawBoxes(frame: Frame): void {
    const { ctx } = frame;
    ctx.globalAlpha = BOX_ALPHA;
    ctx.fillStyle = frame.palette.neutral;
    for (const area of frame.areas) {
      const { left, top, right, bottom } = boundsOnScreen(frame, area);
      const height = (this.levelOf(frame.scene, area)?.level ?? 0) * (bottom - top - 1);
      ctx.fillRect(left + 1, bottom - height, right - left - 1, height);
    }
    ctx.globalAlpha = 1;
  }

  noteOf({ scene }: Frame, area: SceneArea): string {
    const level = this.levelOf(scene, area);
    return level ? formatMetricShort(level.format, level.value) : "";
  }

  /** The level of the fullest node in a box. Of equally full nodes, it is the one with the highest value. */
  levelOf(scene: Pick<Scene, "areas" | "items">, area: SceneArea): FillLevel | undefined {
    if (scene.areas !== this.areas) {
      this.areas = scene.areas;
      this.highest.clear();
      for (const [id, level] of this.levels) this.add(scene.items.get(id)?.area, level);
    }
    return this.highest.get(area);
  }

  private add(area: SceneArea | null | undefined, one: FillLevel): void {
    if (!area) return;
    const most = this.highest.get(area);
    if (!most || (one.level - most.level || one.value - most.value) > 0) this.highest.set(area, one);
  }
}
