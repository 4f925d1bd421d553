<script lang="ts">
  interface Props {
    label: string;
    /** Direction of the line. A horizontal line moves up and down. */
    orientation: "horizontal" | "vertical";
    /** Position from 0 to 100, for screen readers. */
    value: number;
    /** The user has moved the line. `pixels` is the distance to the right or down. */
    onmove: (pixels: number) => void;
  }
  let { label, orientation, value, onmove }: Props = $props();

  const KEY_STEP_PX = 24;

  let last: number | null = null;
  const at = (event: PointerEvent): number => (orientation === "vertical" ? event.clientX : event.clientY);

  function onpointerdown(event: PointerEvent & { currentTarget: HTMLElement }): void {
    event.currentTarget.setPointerCapture(event.pointerId);
    last = at(event);
  }

  function onpointermove(event: PointerEvent): void {
    if (last === null) return;
    onmove(at(event) - last);
    last = at(event);
  }

  function onkeydown(event: KeyboardEvent): void {
    const [less, more] = orientation === "vertical" ? ["ArrowLeft", "ArrowRight"] : ["ArrowUp", "ArrowDown"];
    if (event.key !== less && event.key !== more) return;
    event.preventDefault();
    onmove(event.key === less ? -KEY_STEP_PX : KEY_STEP_PX);
  }
</script>

<div
  class={orientation}
  role="separator"
  tabindex="0"
  aria-label={label}
  aria-orientation={orientation}
  aria-valuenow={value}
  {onpointerdown}
  {onpointermove}
  onpointerup={() => (last = null)}
  onpointercancel={() => (last = null)}
  {onkeydown}
></div>

<style>
  div {
    position: relative;
    flex: none;
    z-index: 1;
    background: var(--line);
    touch-action: none;
  }

  /* The line is thin, but the area that reacts to the pointer is wider. */
  div::after {
    content: "";
    position: absolute;
  }

  .horizontal {
    block-size: 1px;
    cursor: row-resize;
  }

  .horizontal::after {
    inset: -5px 0 -3px;
  }

  .vertical {
    inline-size: 1px;
    cursor: col-resize;
  }

  .vertical::after {
    inset: 0 -4px;
  }

  div:hover,
  div:focus-visible {
    background: var(--accent);
    outline: 1px solid var(--accent);
    outline-offset: 0;
  }
</style>
