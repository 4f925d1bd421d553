<!-- Chooses the metric that fills the nodes. The map previews the metric that has the pointer or the focus. -->
<script lang="ts">
  import type { Session } from "../session";
  import Icon from "../kit/Icon.svelte";
  import { metricStrings } from "./strings";

  interface Props {
    session: Session;
  }
  let { session }: Props = $props();

  const STEPS: Readonly<Record<string, number>> = { ArrowDown: 1, ArrowUp: -1 };

  let menu = $state<HTMLElement>();
  let isOpen = $state(false);
  const choices = $derived([{ id: "", label: metricStrings.none }, ...session.metrics]);
  const pinnedId = $derived(session.state.view.metricId);
  const pinned = $derived(choices.find(({ id }) => id === pinnedId)?.label ?? metricStrings.absent);

  $effect(() => () => preview(null));

  function preview(id: string | null): void {
    session.previewedMetricId = id;
  }

  function pin(id: string): void {
    session.go.setMetric(id);
    menu?.hidePopover();
  }

  function ontoggle({ newState }: ToggleEvent): void {
    isOpen = newState === "open";
    if (isOpen) (menu?.querySelector<HTMLElement>("[aria-checked=true]") ?? items()[0])?.focus();
    else preview(null);
  }

  function onkeydown(event: KeyboardEvent): void {
    if (event.key === "Tab") return menu?.hidePopover();
    const step = STEPS[event.key];
    if (!step) return;
    event.preventDefault();
    const all = items();
    all.at((all.findIndex((item) => item === event.target) + step) % all.length)?.focus();
  }

  function items(): HTMLElement[] {
    return [...(menu?.querySelectorAll("button") ?? [])];
  }
</script>

<button type="button" class="button" popovertarget="metrics" aria-haspopup="menu"
  ><span class="muted" aria-hidden="true">{metricStrings.short}</span><span class="hidden-visually"
    >{metricStrings.chooser}:</span
  >
  {pinned}<Icon name="chevron" size={13} /></button
>
<div id="metrics" class="dropdown" popover="auto" bind:this={menu} {ontoggle}>
  <div
    role="menu"
    tabindex="-1"
    aria-label={metricStrings.chooser}
    {onkeydown}
    onpointerleave={() => preview(null)}
  >
    {#each choices as { id, label } (id)}
      <button
        type="button"
        role="menuitemradio"
        tabindex="-1"
        aria-checked={id === pinnedId}
        class:previewed={isOpen && id === session.previewedMetricId}
        onpointermove={() => preview(id)}
        onfocus={() => preview(id)}
        onclick={() => pin(id)}><Icon name="check" size={13} />{label}</button
      >
    {/each}
  </div>
  <p class="muted">{metricStrings.hint}</p>
</div>

<style>
  .muted {
    color: var(--muted);
    font-weight: 400;
  }

  #metrics {
    --top: 96px;
    max-block-size: 70vh;
    padding: 5px;
  }

  #metrics button {
    display: flex;
    align-items: center;
    gap: 6px;
    inline-size: 100%;
    padding: 5px 12px 5px 7px;
    border-radius: var(--radius-s);
    outline-offset: -2px;
    white-space: nowrap;
  }

  .previewed {
    background: var(--hover);
  }

  [aria-checked="true"] {
    color: var(--accent);
    font-weight: 550;
  }

  [aria-checked="false"] :global(svg) {
    visibility: hidden;
  }

  p {
    margin: 4px 0 0;
    padding: 6px 7px 3px;
    border-block-start: 1px solid var(--line);
    font-size: 11px;
    white-space: nowrap;
  }

  @media (hover: none) {
    p {
      display: none;
    }
  }
</style>
