/** Opens a popover. Uses its button if it has one, so that the focus returns there. */
export function openPopover(id: string): void {
  const popover = document.getElementById(id);
  if (!popover || popover.matches(":popover-open")) return;
  const button = document.querySelector<HTMLElement>(`[popovertarget="${id}"]`);
  if (!button) return popover.showPopover();
  button.focus();
  button.click();
}
