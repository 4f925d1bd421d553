<!--
  One host, container or process. The bar has the same scale in all rows of a list, and shows the unused capacity. The boxes below it
  magnify the used part to the whole width.
-->
<script lang="ts">
  import type { Point } from "../../map/layout/geometry";
  import { alertOf, statusOf } from "../../core/model/status";
  import Icon from "../../core/kit/Icon.svelte";
  import IconButton from "../../core/kit/IconButton.svelte";
  import Tip from "../../core/kit/Tip.svelte";
  import { boxesOf, magnifiedOf, withoutOutside, type Box } from "./boxes";
  import type { Matches } from "./matches";
  import { resourceStrings as words } from "./strings";
  import { amountOf, countOf, excessNoteOf, formatAmount, linesOf, nameOf, nameWithin } from "./texts";
  import { excessOf, sumOf, type Resource, type Usage } from "./usage";

  interface Props {
    usage: Usage;
    /** The host to which `usage` belongs. */
    host: Usage;
    resource: Resource;
    /** The value that fills the whole width of the bar. */
    scale: number;
    onlyContainers: boolean;
    /** Why the row has no boxes. */
    absence: string;
    matches: Matches | null;
    /** Id of the node whose details are open. */
    selected: string;
    /** The current time by the peer's clock. */
    nowMs: number;
    onopen: (usage: Usage) => void;
    /** `wanted` are the parts that the user wants to see. */
    onzoom: (usage: Usage, wanted?: readonly Usage[]) => void;
    /** Whether the view is already zoomed into this row. */
    isHead?: boolean;
  }
  let { usage, host, resource, scale, onlyContainers, absence, matches, selected, nowMs, ...rest }: Props =
    $props();

  /** Minimum widths of a box with a name, and of one with a value too. */
  const NAME_PX_MIN = 28;
  const VALUE_PX_MIN = 150;
  /** Usual widths of a character, of a value, and of the border and padding of a box. */
  const CHAR_PX = 6.7;
  const VALUE_PX = 60;
  const EDGES_PX = 9;

  let width = $state(0);
  let pointed = $state.raw<{ key: string; at: Point } | null>(null);

  const magnified = $derived(magnifiedOf(usage, onlyContainers));
  const boxes = $derived(boxesOf(magnified, width));
  const tipBox = $derived(boxes.find(({ key }) => key === pointed?.key));
  const status = $derived(statusOf(usage.node, nowMs));
  const inContainers = $derived(usage.kind === "host" ? withoutOutside(usage) : usage);
  const container = $derived(
    host.parts.find((part) => part.kind === "container" && (part === usage || part.parts.includes(usage))),
  );
  const pid = $derived(usage.node.metadata.find(({ id }) => id === "pid")?.value);
  const about = $derived(pid ? `PID ${pid}` : usage.parts.length > 0 ? countOf(usage.parts) : "");

  const percent = (value: number | null): string => `${Math.min(100, (100 * (value ?? 0)) / (scale || 1))}%`;

  function onlyOf({ parts }: Box): Usage | undefined {
    return parts.length === 1 ? parts[0] : undefined;
  }

  function labelOf(box: Box): string {
    const only = onlyOf(box);
    const room = box.width - EDGES_PX - (box.width >= VALUE_PX_MIN ? VALUE_PX : 0);
    return only ? nameWithin(only, room / CHAR_PX) : `+${box.parts.length}`;
  }

  function colourOf({ node }: Usage): string {
    return `var(--${alertOf(node) || "muted"})`;
  }

  /** A process has the colour of its container. */
  function colourOfBox(box: Box): string | undefined {
    const owner = [onlyOf(box), box.parent].find((one) => one?.kind === "container");
    return owner && colourOf(owner);
  }

  function choose(box: Box): void {
    const only = onlyOf(box);
    if (only && only.kind !== "outside") rest.onopen(only);
    else if (only) rest.onzoom(only);
    else rest.onzoom(box.parent, box.parts);
  }

  function point({ key }: Box, event: PointerEvent | FocusEvent): void {
    if (!(event.currentTarget instanceof Element)) return;
    const { left, bottom } = event.currentTarget.getBoundingClientRect();
    pointed = { key, at: { x: "clientX" in event ? event.clientX : left, y: bottom } };
  }
</script>

<div
  class={["row", { pale: matches && !matches.concerns(usage) }]}
  role="group"
  aria-label={nameOf(usage)}
  style:--colour={container && colourOf(container)}
>
  <div class="head">
    {#if usage.kind === "outside"}
      <span class="name">{nameOf(usage)}</span>
    {:else}
      <button
        type="button"
        class={["name", { found: matches?.finds(usage) }]}
        aria-current={usage.id === selected}
        onclick={() => rest.onopen(usage)}
      >
        {nameOf(usage)}
      </button>
    {/if}
    <span class="about minor truncate">{about}</span>
    {#if status.stale}
      <span class="amount silent"><Icon name="clock" size={13} />{words.silent(status.age)}</span>
    {:else}
      <span class="amount" title={excessNoteOf(usage, resource)}>{amountOf(usage, resource)}</span>
    {/if}
    {#if !rest.isHead && usage.kind !== "process"}
      <IconButton
        icon="fit"
        label={words.zoomInto(nameOf(usage))}
        size={14}
        onclick={() => rest.onzoom(usage)}
      />
    {/if}
  </div>
  <div class="bar" bind:clientWidth={width}>
    {#if usage.capacity !== null && usage.capacity <= scale}
      <div
        class="unused"
        title="{words.unused}: {formatAmount(
          usage.value === null ? null : Math.max(0, usage.capacity - usage.value),
          resource,
        )}"
        style:inline-size={percent(usage.capacity)}
      ></div>
    {/if}
    {#if usage.value}
      <div
        class={["used", { undivided: usage.kind === "host" && usage.parts.length === 0 }]}
        title={amountOf(usage, resource)}
        style:inline-size={percent(usage.value)}
      ></div>
    {/if}
    {#if inContainers.value && (container || inContainers !== usage)}
      <div
        class="used contained"
        title={usage.kind === "host"
          ? `${words.inContainers}: ${formatAmount(sumOf(inContainers.parts), resource)}`
          : null}
        style:inline-size={percent(inContainers.value)}
      ></div>
    {/if}
  </div>
  {#if usage.kind !== "process"}
    <div
      class="funnel"
      style:visibility={boxes.length > 0 ? null : "hidden"}
      style:clip-path="polygon(0 0, {percent(magnified.value)} 0, 100% 100%, 0 100%)"
    ></div>
    <div class={["boxes", { deep: usage.kind === "host" }]}>
      {#each boxes as box (box.key)}
        {const only = $derived(onlyOf(box))}
        <button
          type="button"
          class={[
            "box",
            {
              lower: box.level > 0,
              rest: !only || only.kind === "outside",
              shrunk: excessOf(box.parent) !== null,
              found: box.parts.some((part) => matches?.finds(part)),
              pale: matches && !box.parts.some((part) => matches.concerns(part)),
            },
          ]}
          aria-label={linesOf(box, host, resource).slice(0, 2).join(": ")}
          aria-current={only?.id === selected}
          style:--tint={colourOfBox(box)}
          style:inset-inline-start="{box.left}px"
          style:inline-size="{box.width}px"
          onclick={() => choose(box)}
          onpointermove={(event) => event.pointerType !== "touch" && point(box, event)}
          onfocus={(event) => event.currentTarget.matches(":focus-visible") && point(box, event)}
          onpointerleave={() => (pointed = null)}
          onblur={() => (pointed = null)}
        >
          {#if box.width >= NAME_PX_MIN}<span class={{ count: !only }}>{labelOf(box)}</span>{/if}
          {#if box.width >= VALUE_PX_MIN}
            <span class="value">{formatAmount(only ? only.value : sumOf(box.parts), resource)}</span>
          {/if}
        </button>
      {:else}
        <p>{absence}</p>
      {/each}
    </div>
  {/if}
</div>
{#if tipBox && pointed}<Tip lines={linesOf(tipBox, host, resource)} at={pointed.at} />{/if}

<style>
  .row {
    /* Forced colours would remove the bars and boxes. */
    forced-color-adjust: none;
    color: var(--text);
    --move: 500ms ease-out;

    font-variant-numeric: tabular-nums;
  }

  .head {
    display: flex;
    align-items: center;
    gap: 10px;
    block-size: 30px;
    white-space: nowrap;
  }

  .name {
    min-inline-size: 24px;
    border-radius: 3px;
    font-weight: 600;
    line-height: 24px;
    overflow: hidden;
    text-overflow: ellipsis;
  }

  button.name:hover,
  .name[aria-current="true"] {
    color: var(--accent);
    text-decoration: underline;
    text-underline-offset: 2px;
  }

  .name.found {
    padding-inline: 5px;
    box-shadow: inset 0 0 0 2px var(--found);
  }

  .about {
    flex: 1;
  }

  .amount {
    display: inline-flex;
    align-items: center;
    gap: 5px;
    font-size: 12px;
  }

  .silent {
    color: var(--warn);
  }

  .head > :global(.icon-button) {
    --icon-button: 26px;
    margin-inline: -4px;
  }

  .bar {
    position: relative;
    block-size: 12px;
  }

  .bar > div {
    position: absolute;
    inset-block: 0;
    min-inline-size: 2px;
    border-radius: 3px;
    transition: inline-size var(--move);
  }

  .unused {
    background: var(--surface-2);
    box-shadow: inset 0 0 0 1px var(--line-strong);
  }

  .used {
    background: var(--outside);
  }

  /* Without values of the containers, it is unknown how much is outside of them. */
  .undivided {
    background: radial-gradient(var(--off) 1px, transparent 1.5px) 0 0 / 4px 4px;
    box-shadow: inset 0 0 0 1px var(--off);
  }

  .contained {
    background: var(--colour, var(--muted));
  }

  .funnel {
    block-size: 18px;
    background: color-mix(in srgb, var(--off) 14%, transparent);
    transition: clip-path var(--move);
  }

  .boxes {
    position: relative;
    block-size: 30px;
    border-radius: 0 0 4px 4px;
    background: color-mix(in srgb, var(--off) 14%, transparent);
  }

  .deep {
    block-size: 56px;
  }

  p {
    display: grid;
    place-items: center;
    block-size: 100%;
    padding-inline: 8px;
    color: var(--muted);
    font-size: 12px;
    text-align: center;
  }

  .box {
    --tint: var(--outside);
    --strength: 30%;

    position: absolute;
    inset-block-start: 0;
    display: flex;
    align-items: center;
    gap: 6px;
    block-size: 30px;
    padding-inline: 5px 2px;
    border: 1px solid var(--surface);
    border-radius: 5px;
    background-color: color-mix(in srgb, var(--tint) var(--strength), var(--surface));
    font-size: 12px;
    font-weight: 500;
    white-space: nowrap;
    overflow: hidden;
    transition:
      inset-inline-start var(--move),
      inline-size var(--move);
  }

  .lower {
    --strength: 19%;

    inset-block-start: 30px;
    block-size: 26px;
    font-size: 11px;
    font-weight: 400;
  }

  .rest {
    font-style: italic;
    font-weight: 400;
  }

  .shrunk {
    background-image: var(--stripes);
  }

  .box span {
    overflow: hidden;
    text-overflow: ellipsis;
  }

  .box .count,
  .box .value {
    flex: none;
    font-size: 11px;
    font-weight: 400;
  }

  .box:hover {
    box-shadow: inset 0 0 0 1.5px var(--tint);
  }

  .box:focus-visible {
    outline-offset: -2px;
  }

  .box.found {
    box-shadow: inset 0 0 0 2px var(--found);
  }

  .box[aria-current="true"] {
    box-shadow: inset 0 0 0 2px var(--text);
  }

  /* The texts keep enough contrast. */
  .box.pale {
    --strength: 4%;

    color: var(--muted);
  }

  .pale .name,
  .pale .amount {
    color: var(--muted);
    font-weight: 400;
  }

  .pale .bar {
    opacity: 0.35;
  }
</style>
