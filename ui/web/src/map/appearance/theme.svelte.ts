/** How the page looks: light or dark, the contrast, and whether things move. */
import { Preference } from "../../core/browser/preference.svelte";
import { HIGH_CONTRAST_PALETTES, PALETTES, type ThemeName } from "./palette";

export class Theme {
  readonly darkness = new Preference("scope.theme", ["light", "dark"], "(prefers-color-scheme: dark)");
  /** The browser does not apply forced colours to a canvas, so the map gets the high contrast instead. */
  readonly contrast = new Preference(
    "scope.contrast",
    ["normal", "high"],
    "(prefers-contrast: more), (forced-colors: active)",
  );
  readonly stillness = new Preference(
    "scope.motion",
    ["full", "reduced"],
    "(prefers-reduced-motion: reduce)",
  );

  readonly name = $derived<ThemeName>(this.darkness.isOn ? "dark" : "light");
  readonly isHighContrast = $derived(this.contrast.isOn);
  /** Whether motion is reduced. Then nothing may be animated. */
  readonly isStill = $derived(this.stillness.isOn);
  /** The colours for canvases. */
  readonly palette = $derived((this.isHighContrast ? HIGH_CONTRAST_PALETTES : PALETTES)[this.name]);

  /** Writes the choices to the root element, where `app.css` reads them. Call it in an effect. */
  apply(): void {
    Object.assign(document.documentElement.dataset, {
      theme: this.name,
      contrast: this.contrast.value,
      motion: this.stillness.value,
    });
  }
}
