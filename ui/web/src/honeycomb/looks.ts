/** What a cell shows of its node. */
import type { NodeSummary } from "../model/protocol";
import { alertOf, staleOf, statusOf } from "../model/status";
import { PALETTES, type Palette, type ThemeName } from "../scene/palette";

/**
 * The colours of the steps of a scale, the lowest first. Their contrast to the background grows with each step, so colour-blind people
 * can read them too. None is red, which means trouble.
 */
export const STEP_COLOURS: Readonly<Record<ThemeName, readonly string[]>> = {
  light: ["#d3e8dc", "#9fd4c7", "#5db7c6", "#2b74b8", "#2d4b9e", "#1c1f5e"],
  dark: ["#232f52", "#2b4c80", "#256f94", "#3aa8a0", "#8ad48a", "#f0f0a0"],
};

/** From this step on, texts have the colour of the background. */
const FIRST_STRONG_STEP = 3;

export interface Look {
  /** Empty for a cell without a value, which has only an outline. */
  fill: string;
  ink: string;
}

export type CellState = "running" | "danger" | "warn" | "stopped" | "silent";

export interface Looks {
  steps: Look[];
  states: Record<CellState, Look>;
  noValue: Look;
}

export function looksOf(theme: ThemeName, palette: Palette): Looks {
  const steps = STEP_COLOURS[theme].map((fill, step) => ({
    fill,
    ink: step < FIRST_STRONG_STEP ? palette.text : palette.surface,
  }));
  const noValue = { fill: "", ink: palette.muted };
  const states = {
    // With high contrast, the border of a box is too strong as the background of a text.
    running: { fill: PALETTES[theme].areaLine, ink: palette.text },
    danger: { fill: palette.danger, ink: palette.surface },
    warn: { fill: palette.warn, ink: palette.surface },
    stopped: { fill: palette.muted, ink: palette.surface },
    silent: noValue,
  };
  return { steps, states, noValue };
}

export function stateOf(node: NodeSummary): CellState {
  if (staleOf(node)) return "silent";
  return alertOf(node) || (statusOf(node, 0).runState === "running" ? "running" : "stopped");
}
