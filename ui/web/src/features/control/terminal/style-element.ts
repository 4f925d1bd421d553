/**
 * Style sheets for xterm.js. xterm.js creates `<style>` elements, but the content security policy blocks them. So the
 * build replaces them with this element, `<terminal-style>` (see `xtermStyles` in `vite.config.ts`). The text of this
 * element becomes a constructed style sheet. The policy allows these, because only scripts can create them.
 */
class TerminalStyle extends HTMLElement {
  private readonly styles = new CSSStyleSheet();

  override set textContent(css: string) {
    this.styles.replaceSync(css);
  }

  override get textContent(): string {
    return "";
  }

  connectedCallback(): void {
    document.adoptedStyleSheets.push(this.styles);
  }

  disconnectedCallback(): void {
    document.adoptedStyleSheets = document.adoptedStyleSheets.filter((sheet) => sheet !== this.styles);
  }
}

customElements.define("terminal-style", TerminalStyle);
