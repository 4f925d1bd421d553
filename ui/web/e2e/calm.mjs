/** Measures how calm a page is. */

/** The names of the visible buttons, links and fields outside the pane of the map. */
export function controlsOutsideMap(page) {
  return page.$$eval("button, a[href], input, select, textarea, summary, [role=slider]", (controls) =>
    controls
      .filter(
        (control) =>
          !control.closest("main > .pane") && control.checkVisibility({ visibilityProperty: true }),
      )
      .map((control) => (control.ariaLabel ?? control.textContent).replace(/\s+/g, " ").trim()),
  );
}
