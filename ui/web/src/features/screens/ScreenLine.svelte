<!-- The line at the bottom of a wall screen or frame. It replaces all bars, and says whether the view is current. -->
<script lang="ts">
  import { untrack } from "svelte";
  import type { Account } from "../account/account.svelte";
  import { formatClock, formatMoment } from "../../core/times";
  import { currentToken, screenToken } from "../../core/net/token";
  import type { MapView } from "../../map/view/map-view";
  import type { Session } from "../../core/session/session";
  import { strings } from "../../core/strings";
  import type { Theme } from "../../map/appearance/theme.svelte";
  import EmbedTools from "./EmbedTools.svelte";
  import KioskTools from "./KioskTools.svelte";
  import ScreenAlert from "./ScreenAlert.svelte";
  import { screenStrings } from "./strings";
  import { reloadWhenAccepted } from "./unattended";

  interface Props {
    session: Session;
    account: Account;
    theme: Theme;
    map: MapView | undefined;
    /** The current time by the browser's clock. */
    nowMs: number;
  }
  let { session, account, theme, map, nowMs }: Props = $props();

  const { screen } = $derived(session);
  const link = $derived(account.isShutOut ? "lost" : session.state.link.status);
  const status = $derived.by(() => {
    if (link === "lost") return screenStrings.offline;
    if (session.isPast) return screenStrings.past(formatMoment(Date.parse(session.moment), nowMs));
    // The clock shows that the browser is not frozen.
    return link === "live"
      ? `${screenStrings.live} · ${formatClock(nowMs).slice(0, 5)}`
      : screenStrings.connecting;
  });
  const subject = $derived(
    [session.title, session.filterQuery, session.state.peer?.hostname].filter(Boolean).join(" · "),
  );

  $effect(() => {
    document.documentElement.dataset["screen"] = screen;
    return () => delete document.documentElement.dataset["screen"];
  });

  const linkedTheme = $derived(session.setting("theme"));
  $effect(() => {
    theme.darkness.linked = linkedTheme === "light" || linkedTheme === "dark" ? linkedTheme : null;
    return () => (theme.darkness.linked = null);
  });

  $effect(() => {
    const viewpoint = map?.viewpoint;
    if (!viewpoint) return undefined;
    viewpoint.keepsWhole = true;
    return () => (viewpoint.keepsWhole = false);
  });

  // After an upgrade, the peer has other scripts than those that this page has loaded.
  const version = $derived(session.state.peer?.version);
  let firstVersion: string | undefined;
  $effect(() => {
    firstVersion ??= version;
    if (version !== firstVersion) location.reload();
  });

  // The browser does not try again to load a script. A token can be refused for a while, for example until the host has set its clock.
  let hasMissedScript = $state(false);
  const isBroken = $derived(hasMissedScript || (account.isShutOut && screenToken !== ""));
  $effect(() => {
    const onError = (): boolean => (hasMissedScript = true);
    window.addEventListener("vite:preloadError", onError);
    return () => window.removeEventListener("vite:preloadError", onError);
  });
  $effect(() => (isBroken ? untrack(() => reloadWhenAccepted(screenToken || currentToken())) : undefined));
</script>

<ScreenAlert {account} isLost={link === "lost"} {nowMs} />
<footer class={screen}>
  <img src="./logo.svg" alt={strings.appName} width="16" height="16" />
  <h1>{account.isShutOut || subject === "" ? strings.appName : subject}</h1>
  {#if screen === "kiosk"}<KioskTools {session} {map} />{/if}
  <p class={session.isPast ? "past" : link}><span class="state-dot"></span>{status}</p>
  {#if screen === "embed"}<EmbedTools {session} />{/if}
</footer>

<style>
  footer {
    display: flex;
    align-items: center;
    gap: 0.7em;
    min-block-size: 2.5em;
    padding-inline: 1em;
    color: var(--muted);
    font-size: 12px;
    white-space: nowrap;
  }

  /* People read a wall screen from a distance. */
  .kiosk {
    font-size: clamp(12px, 1vw, 32px);
  }

  img {
    inline-size: 1.3em;
    block-size: 1.3em;
  }

  h1 {
    flex: 1;
    overflow: hidden;
    font: inherit;
    text-overflow: ellipsis;
  }

  p {
    display: flex;
    align-items: center;
    gap: 0.5em;
    font-variant-numeric: tabular-nums;
  }

  .live .state-dot {
    background: var(--ok);
  }

  .lost .state-dot {
    background: var(--danger);
  }

  .past {
    color: var(--past);
  }

  /* Other components mark the tools that screens do not show with these classes. */
  :global([data-screen] .not-on-screens),
  :global([data-screen="kiosk"] .not-in-kiosk) {
    display: none !important;
  }

  /* One finger scrolls the page around the frame. */
  :global([data-screen="embed"] main canvas) {
    touch-action: pan-y !important;
  }
</style>
