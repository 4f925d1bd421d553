<script lang="ts">
  import type { MapView } from "../scene/map";
  import type { Session } from "../session";
  import type { Theme } from "../theme.svelte";
  import { layerOf, setLayer } from "./choice";
  import GroupList from "./GroupList.svelte";
  import { showGroups, type ShownGroup, type ShownGroups } from "./groups";
  import LayerCard from "./LayerCard.svelte";
  import { GroupOverlay } from "./overlay";
  import { Places } from "./places";
  import { layerStrings } from "./strings";
  import { SharingWatch } from "./watch.svelte";

  interface Props {
    session: Session;
    map: MapView;
    theme: Theme;
  }
  let { session, map, theme }: Props = $props();

  /** Decides how soon a new container gets its tags. The peer responds briefly if nothing has changed. */
  const INTERVAL_MS = 5000;

  const watch = new SharingWatch(() => session.moment, INTERVAL_MS);
  const viewpoint = $derived(map.viewpoint);
  const layer = $derived(layerOf(session));
  /** The map of a comparison has the edges of two moments, so its counts would be wrong. */
  const isComparing = $derived(session.changeMarks !== null);

  let groups = $state.raw<ShownGroups | null>(null);
  $effect(() => {
    const { sharing } = watch;
    if (!sharing || isComparing) return void (groups = null);
    let isCurrent = true;
    const containers = { graph: session.graph, standIns: session.folding.standIns };
    void session.jobs.run(showGroups(sharing.groups, layer, containers)).then((shown) => {
      if (isCurrent) groups = shown;
    });
    return () => (isCurrent = false);
  });

  /** Id of the group under the pointer, or with the keyboard's focus. */
  let previewed = $state("");
  const find = (wanted: string): ShownGroup | undefined => groups?.all.find(({ id }) => id === wanted);
  const pinned = $derived(find(session.setting("pin")));
  const chosen = $derived(find(previewed) ?? pinned);

  /** The places outlive the choice of a group, so that a volume does not jump when the user points at it. */
  const places = $derived(groups && new Places());
  $effect(() => map.setOverlay(groups && places && new GroupOverlay(groups, places, chosen)));
  $effect(() => {
    const shown = map;
    return () => shown.setOverlay(null);
  });

  const notes = $derived.by(() => {
    if (isComparing) return [layerStrings.comparing];
    if (watch.failure !== null) return [layerStrings.failed(watch.failure)];
    if (!groups) return [layerStrings.loading];
    const omitted = watch.sharing?.omitted ?? 0;
    return [
      ...(groups.all.length === 0 ? [layerStrings.empty[layer]] : []),
      ...(omitted > 0 ? [layerStrings.omitted(omitted)] : []),
    ];
  });

  function togglePin(group: ShownGroup): void {
    const isPinned = group === pinned;
    previewed = "";
    setLayer(session, layer, isPinned ? "" : group.id);
    if (!isPinned) map.viewpoint.reveal([...group.nodes.keys()]);
  }
</script>

{#if layer !== ""}
  <LayerCard {viewpoint} {layer} groups={groups?.all ?? []} {notes} onclose={() => setLayer(session, "")}>
    {#if groups && groups.all.length > 0}
      <GroupList
        groups={groups.all}
        ofSelected={groups.byNode.get(session.standInOf(session.selected ?? "")) ?? []}
        {pinned}
        palette={theme.palette}
        onpreview={(id) => (previewed = id)}
        onpin={togglePin}
      />
    {/if}
  </LayerCard>
{/if}
