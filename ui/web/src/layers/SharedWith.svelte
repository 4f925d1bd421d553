<script lang="ts">
  import Section from "../kit/Section.svelte";
  import { panelWidth } from "../panels/width";
  import type { Session } from "../session";
  import IconButton from "../kit/IconButton.svelte";
  import { setLayer, TOPOLOGY } from "./choice";
  import { layerWith } from "./groups";
  import type { Group, Member } from "./sharing";
  import { layerStrings } from "./strings";
  import { SharingWatch } from "./watch.svelte";

  interface Props {
    session: Session;
    /** Id of the container's node. */
    id: string;
  }
  let { session, id }: Props = $props();

  const INTERVAL_MS = 30_000;
  /** Maximum number of members that are listed for each group. */
  const MEMBERS_MAX = 8;

  const watch = new SharingWatch(() => session.cardMoment, INTERVAL_MS);
  /** Networks are left out. They can be large, and the details already name them. */
  const groups = $derived(
    watch.sharing?.groups.filter(
      ({ kind, members }) => kind !== "network" && members.some((one) => one.id === id),
    ) ?? [],
  );

  function roleOf({ kind, members }: Group, member: Member): string {
    if (kind === "namespace") return member === members[0] ? layerStrings.owner : "";
    return member.isReadOnly ? layerStrings.legend.reads : layerStrings.legend.writes;
  }

  function show(group: Group): void {
    session.go.showInTopology({ topologyId: TOPOLOGY, id });
    session.go.setMode("map");
    setLayer(session, layerWith(group), group.id);
    // On narrow screens the details would cover the map.
    if (panelWidth(innerWidth) === 0) session.go.closeAll();
  }
</script>

{#if groups.length > 0}
  <Section title={layerStrings.sharedTitle}>
    {#each groups as group (group.id)}
      {@const title = `${layerStrings.kinds[group.kind]} ${group.name}`}
      <div class="group">
        <h4><span class="minor">{layerStrings.kinds[group.kind]}</span> {group.name}</h4>
        <IconButton
          icon="map"
          label={layerStrings.showOnMap(group.name)}
          size={13}
          onclick={() => show(group)}
        />
      </div>
      <ul aria-label={title}>
        {#each group.members.slice(0, MEMBERS_MAX) as member (member.id)}
          <li>
            {#if member.id === id}<span>{member.label}</span>{:else}
              <button
                type="button"
                class="link"
                onclick={() => session.go.open({ topologyId: TOPOLOGY, id: member.id })}
                >{member.label}</button
              >
            {/if}
            <span class="minor truncate" title={member.detail}>{member.detail}</span>
            <span class="minor">{roleOf(group, member)}</span>
          </li>
        {/each}
        {#if group.members.length > MEMBERS_MAX}
          <li class="minor">{layerStrings.moreMembers(group.members.length - MEMBERS_MAX)}</li>
        {/if}
      </ul>
    {/each}
  </Section>
{/if}

<style>
  .group {
    display: flex;
    align-items: center;
    justify-content: space-between;
    border-block-start: 1px solid var(--line);
  }

  h4 {
    font-size: 13px;
    font-weight: 500;
    overflow-wrap: anywhere;
  }

  ul {
    margin: 0 0 6px;
  }

  li {
    display: grid;
    grid-template-columns: minmax(72px, 34%) minmax(0, 1fr) auto;
    align-items: baseline;
    gap: 14px;
    padding-block: 3px;
    overflow-wrap: anywhere;
  }
</style>
