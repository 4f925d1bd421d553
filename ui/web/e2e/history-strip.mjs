/** The parts of a page that the tests of the history use, with a mock peer and with real peers. */

export function historyOf(page) {
  const strip = page.getByRole("region", { name: "History" });
  const button = (name) => strip.getByRole("button", { name, exact: true });
  const node = (label) => page.locator(`[aria-label="On the map"] [data-label="${label}"]`);
  /** A parameter of the page's address as a time. `NaN` if it is missing. */
  const timeInAddress = (name) => Date.parse(new URLSearchParams(page.url().split("?").at(-1)).get(name));

  /** Waits until the map is loaded, and a time in the address is between two times. Returns this time. */
  async function waitForTime(fromMs, toMs = fromMs, name = "time") {
    await page.waitForURL(() => timeInAddress(name) >= fromMs && timeInAddress(name) <= toMs);
    await strip.and(page.locator('[aria-busy="false"]')).waitFor();
    return timeInAddress(name);
  }

  return {
    strip,
    button,
    node,
    timeInAddress,
    waitForTime,
    slider: (name = "Time") => strip.getByRole("slider", { name, exact: true }),
    edge: (client, server) => node(client).locator("[data-server]").getByText(server, { exact: true }),
    differences: page.getByRole("region", { name: "Differences" }),
    details: (label) => page.getByRole("complementary", { name: `Details of ${label}` }),
    open: () => strip.getByRole("button", { name: "History", expanded: false }).click(),

    /** Types a time for the marker that was touched last. */
    async type(text) {
      await strip.getByRole("textbox", { name: "Go to a time" }).fill(text);
      await page.keyboard.press("Enter");
    },

    /** The position of a time on the screen. */
    async pointOf(atMs) {
      const marker = strip.getByRole("slider").first();
      const { x, y, width, height } = await marker.locator("..").boundingBox();
      const [fromMs, toMs] = await marker.evaluate(({ ariaValueMin, ariaValueMax }) => [
        +ariaValueMin,
        +ariaValueMax,
      ]);
      return [x + (width * (atMs - fromMs)) / (toMs - fromMs), y + height / 2];
    },
  };
}
