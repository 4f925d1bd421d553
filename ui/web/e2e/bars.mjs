/** Uses the menus of the top bar. */

/** Opens the menu "View" and returns it. */
export async function openView(page) {
  await page.getByRole("button", { name: /^View:/ }).click();
  return page.getByRole("dialog", { name: "View" });
}

/** Clicks a choice in the menu "View", and closes the menu. */
export async function chooseInView(page, name) {
  const menu = await openView(page);
  await menu.getByRole("button", { name }).click();
  if (await menu.isVisible()) await page.keyboard.press("Escape");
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
