<!-- Loads the resources view or the honeycomb. -->
<script lang="ts">
  import type { Session } from "../session";
  import type { Theme } from "../theme.svelte";
  import Outdated from "../kit/Outdated.svelte";

  interface Props {
    session: Session;
    theme: Theme;
    isHosted: boolean;
    covered: number;
    nowMs: number;
  }
  let { session, theme, isHosted, covered, nowMs }: Props = $props();
</script>

{#if session.mode === "resources"}
  {#await import("../resources/ResourcesPane.svelte") then { default: ResourcesPane }}
    <ResourcesPane {session} {theme} {covered} {nowMs} />
  {:catch}
    <Outdated />
  {/await}
{:else}
  {#await import("../honeycomb/HoneycombPane.svelte") then { default: HoneycombPane }}
    <HoneycombPane {session} {theme} {isHosted} {covered} {nowMs} />
  {:catch}
    <Outdated />
  {/await}
{/if}
