<!--
  The cells on a canvas, with pointer and keyboard. For screen readers it is a list box of which only the current option exists. Rings
  are elements above the canvas, so moving them draws no cell.
-->
<script lang="ts">
  import { untrack } from "svelte";
  import type { Point } from "../layout/geometry";
  import type { Palette } from "../scene/palette";
  import Tip from "../kit/Tip.svelte";
  import type { Cell, Comb } from "./comb";
  import { cellAfterKey, cellAt, titleAt } from "./navigation";
  import { CORNERS, Painter, type Face } from "./painter";

  interface Props {
    comb: Comb;
    palette: Palette;
    label: string;
    /** Id of the node whose details are open. */
    selected: string | null;
    /** The cells are drawn again when the state that this function reads changes. */
    faceOf: (cell: Cell) => Face | undefined;
    titleOf: (group: string) => string;
    /** The lines of a tooltip. */
    describeCell: (cell: Cell) => string[];
    describeGroup: (group: string) => string[];
    /** `null` for a click on the background. */
    oncell: (id: string | null) => void;
    ongroup: (group: string) => void;
  }
  let { comb, palette, label, selected, faceOf, titleOf, ...rest }: Props = $props();

  const RING_PX = 2;

  let canvas = $state<HTMLCanvasElement>();
  let scroller = $state<HTMLElement>();
  let width = $state(0);
  let height = $state(0);
  let ratio = $state(1);
  let scroll = $state.raw<Point>({ x: 0, y: 0 });
  /** The position of the pointer in the window. */
  let pointer = $state.raw<Point | null>(null);
  let activeId = $state("");
  let usesKeys = $state(false);

  const painter = $derived.by(() => {
    const ctx = canvas?.getContext("2d", { alpha: false });
    return ctx && new Painter(ctx);
  });
  // Drawing at a higher resolution is slower, but hardly looks better.
  const sheet = $derived({ comb, palette, scroll, width, height, ratio: Math.min(2, ratio), titleOf });
  const chosen = $derived(comb.cells.find(({ id }) => id === selected));
  const active = $derived(comb.cells.find(({ id }) => id === activeId) ?? chosen ?? comb.cells[0]);
  const activeIndex = $derived(active ? comb.cells.indexOf(active) : -1);
  const hovered = $derived(pointer && cellAt(comb, inComb(pointer)));
  const hoveredTitle = $derived(pointer && !hovered ? titleAt(comb, inComb(pointer)) : undefined);
  const described = $derived(usesKeys ? active : hovered);
  const ring = $derived(CORNERS.map(({ x, y }) => [x, y].map((unit) => unit * (comb.radius + 1))).join(" "));

  $effect(() => {
    if (width > 0 && height > 0) painter?.paint(sheet, faceOf);
  });

  // The details cover a part of the cells when they open.
  $effect(() => {
    void [selected, width];
    untrack(() => chosen && reveal(chosen));
  });

  /** The position in the window of the comb's top left corner. */
  function origin(): Point {
    const { left = 0, top = 0 } = scroller?.getBoundingClientRect() ?? {};
    return { x: left - scroll.x, y: top - scroll.y };
  }

  function inComb({ x, y }: Point): Point {
    const corner = origin();
    return { x: x - corner.x, y: y - corner.y };
  }

  function below({ x, y }: Point, distance: number): Point {
    const corner = origin();
    return { x: corner.x + x, y: corner.y + y + distance };
  }

  function reveal({ x, y }: Cell): void {
    const reach = comb.radius + RING_PX;
    const nearest = (now: number, at: number, size: number): number =>
      Math.min(at - reach, Math.max(now, at + reach - size));
    scroller?.scrollTo(nearest(scroll.x, x, width), nearest(scroll.y, y, height));
  }

  function onclick({ clientX, clientY }: MouseEvent): void {
    const at = inComb({ x: clientX, y: clientY });
    const [cell, title] = [cellAt(comb, at), titleAt(comb, at)];
    if (cell) activeId = cell.id;
    if (title && !cell) rest.ongroup(title.group);
    else rest.oncell(cell?.id ?? null);
  }

  function onpointermove({ clientX, clientY, pointerType }: PointerEvent): void {
    usesKeys = false;
    pointer = pointerType === "touch" ? null : { x: clientX, y: clientY };
  }

  function onkeydown(event: KeyboardEvent): void {
    if (!active || event.ctrlKey || event.metaKey || event.altKey) return;
    const next = cellAfterKey(comb, active, event.key);
    if (next) {
      activeId = next.id;
      reveal(next);
    } else if (event.key === "Enter" || event.key === " ") rest.oncell(active.id);
    else return;
    usesKeys = true;
    event.preventDefault();
  }
</script>

<svelte:window bind:devicePixelRatio={ratio} />

<div class="grid">
  <canvas bind:this={canvas} aria-hidden="true" style:inline-size="{width}px" style:block-size="{height}px"
  ></canvas>
  <div
    class="scroll"
    role="listbox"
    tabindex="0"
    aria-label={label}
    aria-activedescendant={active && `cell-${activeIndex}`}
    bind:this={scroller}
    bind:clientWidth={width}
    bind:clientHeight={height}
    style:cursor={hovered || hoveredTitle?.group ? "pointer" : null}
    {onclick}
    {onkeydown}
    {onpointermove}
    onpointerleave={() => (pointer = null)}
    onfocus={({ currentTarget }) => (usesKeys = currentTarget.matches(":focus-visible"))}
    onblur={() => (usesKeys = false)}
    onscroll={({ currentTarget }) => (scroll = { x: currentTarget.scrollLeft, y: currentTarget.scrollTop })}
  >
    <svg width={comb.width} height={comb.height} aria-hidden="true" stroke-width={RING_PX}>
      {#if chosen}<polygon class="chosen" points={ring} transform="translate({chosen.x} {chosen.y})" />{/if}
      {#if described}<polygon points={ring} transform="translate({described.x} {described.y})" />{/if}
    </svg>
    {#if active}
      {#key active.id}
        <div
          id="cell-{activeIndex}"
          class="hidden-visually"
          role="option"
          aria-selected={active === chosen}
          aria-posinset={activeIndex + 1}
          aria-setsize={comb.cells.length}
          style:left="{active.x}px"
          style:top="{active.y}px"
        >
          {rest.describeCell(active).join(", ")}
        </div>
      {/key}
    {/if}
  </div>
</div>
{#if described}
  <Tip lines={rest.describeCell(described)} at={below(described, comb.radius)} />
{:else if hoveredTitle && pointer}
  <Tip lines={rest.describeGroup(hoveredTitle.group)} at={{ x: pointer.x, y: pointer.y + comb.titlePx }} />
{/if}

<style>
  .grid {
    position: relative;
    block-size: 100%;
  }

  canvas,
  .scroll {
    position: absolute;
    inset: 0;
  }

  svg {
    display: block;
    fill: none;
    stroke: var(--text);
    stroke-linejoin: round;
  }

  .chosen {
    stroke: var(--accent);
    stroke-width: 3;
  }
</style>
