<script lang="ts">
  import type { Session } from "../session";
  import Outdated from "../kit/Outdated.svelte";
  import { unwatchedStrings } from "./strings";
  import { unwatched } from "./watch.svelte";

  let { session }: { session: Session } = $props();

  let isOpen = $state(false);

  const isLive = $derived(session.state.link.status === "live");
  $effect(() => (isLive ? unwatched.start() : undefined));
</script>

<div
  id="unwatched"
  popover="auto"
  role="dialog"
  aria-label={unwatchedStrings.title}
  ontoggle={({ newState }) => (isOpen = newState === "open")}
>
  {#if isOpen}
    {#await import("./MachineList.svelte") then { default: MachineList }}
      <MachineList />
    {:catch}
      <Outdated />
    {/await}
  {/if}
</div>

<style>
  div {
    inset: auto auto 40px 16px;
    inline-size: min(480px, calc(100vw - 32px));
    max-block-size: 70vh;
  }
</style>
