/** Uses the menus of the top bar. */

/** Opens the menu "View" and returns it. */
export async function openView(page) {
  await page.getByRole("button", { name: /^View:/ }).click();
  return page.getByRole("dialog", { name: "View" });
}

/** Chooses a mode in the menu "View", or the first option whose label begins with `name`. Closes the menu. */
export async function chooseInView(page, name) {
  const menu = await openView(page);
  if (["Map", "Table", "Resources"].includes(name)) return menu.getByRole("button", { name }).click();
  const option = menu.locator("option", { hasText: new RegExp(`^${name}`) }).first();
  await option.locator("..").selectOption({ label: await option.textContent() });
  await page.keyboard.press("Escape");
}

/** Waits until the menu "View" shows this option as chosen. */
export async function waitForChoice(page, label) {
  await (await openView(page)).locator("option:checked", { hasText: label }).waitFor({ state: "attached" });
}

/** The button of the menu at the end of the top bar. `login` is its text: "Log in" or "Logged in". */
export const menuButton = (page, login = "") =>
  page.getByRole("button", { name: new RegExp(`^Menu ?${login}`) });

/** Opens the menu at the end of the top bar and returns it. */
export async function openMenu(page) {
  await menuButton(page).click();
  return page.getByRole("dialog", { name: "Menu" });
}

export async function chooseInMenu(page, name) {
  await (await openMenu(page)).getByRole("button", { name }).click();
}
