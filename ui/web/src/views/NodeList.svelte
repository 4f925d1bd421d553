<script lang="ts">
  import { untrack } from "svelte";
  import { strings } from "../strings";
  import type { Point } from "../layout/geometry";
  import { listedNodes } from "../model/graph";
  import { statusOf } from "../model/status";
  import type { NodeSummary } from "../model/protocol";
  import { outlineOf } from "../scene/shapes";
  import type { Session } from "../session.svelte";
  import { viewStrings } from "./strings";

  interface Props {
    session: Session;
    /** Positions of the nodes in map units. */
    places: ReadonlyMap<string, Point>;
    /** The current time by the peer's clock. */
    nowMs: number;
    onfocus: (id: string | null) => void;
    onselect: (id: string) => void;
  }
  let { session, places, nowMs, onfocus, onselect }: Props = $props();

  /** Maximum number of nodes in the list. The search finds the others. */
  const LISTED_MAX = 300;

  /** Ids of the listed nodes. Without a search, they are computed only when nodes or edges change, not for new metrics. */
  const shown = $derived.by(() => {
    const { graph, found } = session;
    return untrack(() => listedNodes(session.nodes, graph, found, LISTED_MAX)).map(({ id }) => id);
  });
  const more = $derived(session.nodes.size - shown.length);

  function name(node: NodeSummary): string {
    const { clients, servers } = session.graph.of(node.id);
    const { stateText, age } = statusOf(node, node.stale ? nowMs : 0);
    const { shape } = outlineOf(node.shape);
    const kind = node.pseudo && shape === "square" ? viewStrings.uncontained : viewStrings.kinds[shape];
    return viewStrings.nodeName(
      node.label,
      node.labelMinor,
      [stateText, ...node.troubles, strings.silentFor(age)].filter((part) => part !== "").join(", "),
      kind,
      clients.length,
      servers.length,
    );
  }

  function label(id: string): string {
    return session.nodes.get(id)?.label ?? id;
  }
</script>

<!-- The content of the canvas for keyboards and screen readers. Each button is a node on the map. -->
<div class="hidden-visually">
  <ul aria-label={viewStrings.nodeList} role="list">
    {#each shown.map((id) => session.nodes.get(id)).filter((node) => node !== undefined) as node, i (node.id)}
      {@const servers = session.graph.of(node.id).servers}
      {@const place = places.get(session.standInOf(node.id))}
      <li data-node={node.id} data-label={node.label} data-x={place?.x} data-y={place?.y}>
        <button
          type="button"
          aria-pressed={node.id === session.selected}
          aria-describedby={servers.length > 0 ? `edges-${i}` : undefined}
          onfocus={() => onfocus(node.id)}
          onblur={() => onfocus(null)}
          onclick={() => onselect(node.id)}>{name(node)}</button
        >
        {#if servers.length > 0}
          <span id="edges-{i}"
            >{viewStrings.connectsTo}
            {#each servers as server, j (server)}{#if j > 0},
              {/if}<span data-server={server}>{label(server)}</span>{/each}</span
          >
        {/if}
      </li>
    {/each}
  </ul>
  {#if more > 0}<p>{viewStrings.nodeListMore(more)}</p>{/if}
</div>
