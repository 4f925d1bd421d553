<script lang="ts">
  import { untrack } from "svelte";
  import type { Point } from "../layout/geometry";
  import { edgeKey } from "../../core/protocol/ids";
  import type { ChangeMark } from "../../core/model/change-marks";
  import { CARD } from "../../core/overview/folding";
  import { listedNodes, type Graph } from "../../core/model/graph";
  import { staleOf, statusOf } from "../../core/model/status";
  import type { NodeSummary } from "../../core/protocol/protocol";
  import { NEW_SLICE, type Steps } from "../../core/steps";
  import { outlineOf } from "../appearance/shapes";
  import type { Session } from "../../core/session/session";
  import { viewStrings } from "../../core/view-strings";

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
  const listed = $derived.by(() => {
    const { graph, found, folding } = session;
    return untrack(() => {
      const isShown = ([id]: [string, unknown]): boolean =>
        found?.has(id) || folding.shown.get(folding.standIns.get(id) ?? "")?.part === "";
      const shown = new Map([...session.nodes].filter(isShown));
      const cards = [...folding.shown.values()].filter(({ part }) => part !== "");
      cards.sort((a, b) => a.label.localeCompare(b.label));
      const nodes = listedNodes(shown, graph, found, LISTED_MAX);
      return {
        ids: [...cards.slice(0, LISTED_MAX), ...nodes].map(({ id }) => id),
        more: shown.size - nodes.length,
      };
    });
  });
  const { more } = $derived(listed);

  interface Row {
    id: string;
    label: string;
    name: string;
    mark: ChangeMark | undefined;
    servers: { id: string; label: string; mark: string | undefined }[];
    place: Point | undefined;
  }

  /** The rows of the last update, by their JSON text. */
  let known = new Map<string, Row>();

  /**
   * The elements read only their row, and a row stays the same object until it changes. If each of them read the session, Svelte would
   * check thousands of elements for each new metric.
   */
  const nextRows = $derived.by(() => {
    const before = known;
    known = new Map(
      listed.ids.flatMap(rowOf).map((row) => {
        const text = JSON.stringify(row);
        return [text, before.get(text) ?? row];
      }),
    );
    return [...known.values()];
  });

  /** Follows `nextRows` in a task of its own. The map reacts to the same change, and both together would delay a frame. */
  let rows = $state.raw(untrack(() => nextRows));
  $effect(() => session.jobs.add(show(nextRows)));

  function* show(next: Row[]): Steps {
    yield NEW_SLICE;
    rows = next;
  }

  /** Empty if the node has left the map. */
  function rowOf(id: string): Row[] {
    const { marks } = session;
    const [nodes, graph] = session.partOfCard(id)
      ? [session.mapNodes, session.mapGraph]
      : [session.nodes, session.graph];
    const node = nodes.get(id);
    if (!node) return [];
    const servers = graph.of(id).servers.map((server) => ({
      id: server,
      label: nodes.get(server)?.label ?? server,
      mark: marks?.reasons?.get(edgeKey(id, server)) ?? marks?.edges.get(edgeKey(id, server)),
    }));
    const mark = marks?.nodes.get(id);
    return [
      {
        id,
        label: node.label,
        name: name(node, graph) + viewStrings.marked(mark),
        mark,
        servers,
        place: places.get(session.standInOf(id)),
      },
    ];
  }

  function name(node: NodeSummary, graph: Graph): string {
    const { clients, servers } = graph.of(node.id);
    const { stateText, age, stale } = statusOf(node, staleOf(node) ? nowMs : 0);
    const { shape } = outlineOf(node.shape);
    const kind = node.pseudo && shape === "square" ? viewStrings.uncontained : viewStrings.kinds[shape];
    return viewStrings.nodeName(
      node.label,
      node.labelMinor,
      [
        stateText,
        ...node.troubles,
        ...node.warnings,
        stale === "unknown" ? stale : viewStrings.silentFor(age),
      ]
        .filter((part) => part !== "")
        .join(", "),
      node.shape === CARD ? viewStrings.foldedGroup : kind,
      clients.length,
      servers.length,
    );
  }
</script>

<!-- The content of the canvas for keyboards and screen readers. Each button is a node on the map. -->
<div class="hidden-visually">
  <ul aria-label={viewStrings.nodeList} role="list">
    {#each rows as { id, label, name, mark, servers, place } (id)}
      {const edgesId = $derived(`edges-${encodeURIComponent(id)}`)}
      <li data-node={id} data-label={label} data-mark={mark} data-x={place?.x} data-y={place?.y}>
        <button
          type="button"
          aria-pressed={id === session.selected}
          aria-describedby={servers.length > 0 ? edgesId : undefined}
          onfocus={() => onfocus(id)}
          onblur={() => onfocus(null)}
          onclick={() => onselect(id)}
        >
          {name}
        </button>
        {#if servers.length > 0}
          <span id={edgesId}>
            {viewStrings.connectsTo}
            {#each servers as server, j (server.id)}{#if j > 0},
              {/if}<span data-server={server.id} data-mark={server.mark}>
                {server.label}{viewStrings.marked(server.mark)}
              </span>{/each}
          </span>
        {/if}
      </li>
    {/each}
  </ul>
  {#if more > 0}<p>{viewStrings.nodeListMore(more)}</p>{/if}
</div>
