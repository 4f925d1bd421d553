<!-- The buttons of a wall screen. They appear when a person moves the pointer or touches the screen. -->
<script lang="ts">
  import { untrack } from "svelte";
  import { parseHash } from "../../core/model/url";
  import type { MapView } from "../../map/view/map-view";
  import type { Session } from "../../core/session/session";
  import { leaveScreen } from "./kiosk";
  import { screenStrings } from "./strings";
  import { keepAwake, watchIdle } from "./unattended";

  interface Props {
    session: Session;
    map: MapView | undefined;
  }
  let { session, map }: Props = $props();

  /** Time without input after which the buttons and the pointer disappear. */
  const HIDE_MS = 4000;
  /** Time without input after which the screen returns to its own view, and shows the whole map again. */
  const RESET_MS = 60_000;

  let isIdle = $state(false);
  /** The address with which the screen was opened. A tap can filter the map or zoom into a host, and a screen has no bars to undo this. */
  let ownHash = location.hash;

  $effect(keepAwake);
  $effect(() => watchIdle(HIDE_MS, (idle) => (isIdle = idle)));
  $effect(() => watchIdle(RESET_MS, (idle) => idle && reset()));
  $effect(() => {
    const viewpoint = map?.viewpoint;
    untrack(() => viewpoint?.fit());
  });

  function reset(): void {
    session.go.restore({ ...parseHash(ownHash), cards: [], spot: "" });
    map?.viewpoint.fit();
  }

  function toggleFullScreen(): void {
    void (document.fullscreenElement
      ? document.exitFullscreen()
      : document.documentElement.requestFullscreen());
  }
</script>

<svelte:window onhashchange={() => (ownHash = location.hash)} />

<div class={["kiosk-tools", { idle: isIdle }]}>
  {#if document.fullscreenEnabled}
    <button type="button" class="button" onclick={toggleFullScreen}>{screenStrings.fullScreen}</button>
  {/if}
  <button type="button" class="button" title="{screenStrings.leave} (k)" onclick={() => leaveScreen(session)}>
    {screenStrings.leave}
  </button>
</div>

<style>
  div {
    display: flex;
    gap: 6px;
  }

  .idle:not(:has(:focus-visible)) {
    position: absolute;
    opacity: 0;
    pointer-events: none;
  }

  :global(body:has(.kiosk-tools.idle) *) {
    cursor: none !important;
  }
</style>
