<!-- The link from a frame to the full page. Also leaves the wheel to the page around the frame. -->
<script lang="ts">
  import type { Session } from "../../core/session/session";
  import Icon from "../../core/kit/Icon.svelte";
  import { fullPageHash } from "./kiosk";
  import { screenStrings } from "./strings";

  let { session }: { session: Session } = $props();

  /** Time for which the hint stays after the last turn of the wheel. */
  const HINT_MS = 1500;

  let hasHint = $state(false);
  let timer: ReturnType<typeof setTimeout> | undefined;

  /** The map does not get the event, so the browser scrolls. A pinch on a touchpad has `ctrlKey` too. */
  function onwheelcapture(event: WheelEvent): void {
    if (event.ctrlKey || event.metaKey || !(event.target instanceof HTMLCanvasElement)) return;
    event.stopPropagation();
    hasHint = session.mode === "map";
    clearTimeout(timer);
    timer = setTimeout(() => (hasHint = false), HINT_MS);
  }
</script>

<svelte:window {onwheelcapture} />

{#if hasHint}<span>{screenStrings.wheelHint}</span>{/if}
<a class="link" href={fullPageHash(session)} target="_blank" rel="noopener noreferrer">
  {screenStrings.open}<Icon name="window" size={13} />
</a>

<style>
  span {
    position: fixed;
    inset: auto auto 44px 50%;
    padding: 5px 12px;
    border-radius: 16px;
    background: var(--text);
    color: var(--bg);
    transform: translateX(-50%);
    pointer-events: none;
  }
</style>
