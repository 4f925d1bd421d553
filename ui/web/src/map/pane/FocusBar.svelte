<script lang="ts">
  import { onDestroy } from "svelte";
  import Links from "../../core/links/Links.svelte";
  import { linksOf } from "../../core/links/urls";
  import { HOP_CHOICES } from "../../core/model/url";
  import type { Session } from "../../core/session/session";
  import SegmentedControl from "../../core/kit/SegmentedControl.svelte";
  import { viewStrings } from "../../core/view-strings";

  interface Props {
    session: Session;
    covered: number;
  }
  let { session, covered }: Props = $props();

  /** Maximum number of links to the selected node. Its details have all. */
  const LINKS_MAX = 2;

  const hops = HOP_CHOICES.map((count) => ({ value: String(count), label: viewStrings.hops(count) }));
  const id = $derived(session.standInOf(session.selected ?? ""));
  const links = $derived(
    linksOf(session.nodes.get(session.selected ?? "")?.metadata ?? []).slice(0, LINKS_MAX),
  );
  const status = $derived.by(() => {
    if (session.isChoosingPath) return viewStrings.choosePath;
    if (session.pathTo !== "") return session.path.map(step).join("") || viewStrings.noPath;
    const near = session.mapGraph.neighbourhood(id, session.hops).size - 1;
    return viewStrings.neighbours(near, session.mapGraph.neighbourhood(id, session.hops + 1).size - 1 - near);
  });

  /** The name of a node in a path, after an arrow in the direction of the edge that leads to it. */
  function step(to: string, i: number, path: readonly string[]): string {
    const from = path[i - 1];
    const arrow = from === undefined ? "" : session.mapGraph.of(from).servers.includes(to) ? " → " : " ← ";
    return arrow + (session.mapNodes.get(to)?.label ?? "");
  }

  onDestroy(() => (session.isChoosingPath = false));
</script>

<div
  class="bar card low"
  role="group"
  aria-label={viewStrings.focus}
  style:max-inline-size="calc(100% - {covered + 144}px)"
>
  <SegmentedControl
    label={viewStrings.hopsLabel}
    choices={hops}
    chosen={session.pathTo === "" ? [String(session.hops)] : []}
    onchoose={(count) => session.go.highlight({ hops: Number(count), pathTo: "" })}
  />
  <button
    type="button"
    class={["button", { strong: session.isChoosingPath }]}
    aria-pressed={session.isChoosingPath}
    onclick={() => (session.isChoosingPath = !session.isChoosingPath)}
  >
    {viewStrings.pathTo}
  </button>
  {#if session.isStack(id)}
    <button type="button" class="button" onclick={() => session.go.openStack(id)}>
      {viewStrings.openStack(session.mapNodes.get(id)?.label ?? "")}
    </button>
  {/if}
  <span role="status">{status}</span>
  <Links {links} />
</div>

<style>
  .bar {
    position: absolute;
    inset-block-end: 8px;
    inset-inline-start: 16px;
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 6px 8px;
    padding: 4px 12px 4px 4px;
    font-size: 12px;
  }
</style>
