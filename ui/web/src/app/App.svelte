<script lang="ts">
  import { onMount, untrack } from "svelte";
  import { Account } from "../features/account/account.svelte";
  import { Keyboard } from "./shortcuts/keyboard.svelte";
  import LogsInAddress from "../features/control/LogsInAddress.svelte";
  import { Panes } from "../features/control/panes.svelte";
  import { strings } from "../core/strings";
  import type { MapView } from "../map/view/map-view";
  import { Session } from "../core/session/session";
  import { Theme } from "../map/appearance/theme.svelte";
  import MapPane from "../map/pane/MapPane.svelte";
  import NoticeLine from "../core/kit/NoticeLine.svelte";
  import Outdated from "../core/kit/Outdated.svelte";
  import TopBar from "./bars/TopBar.svelte";
  import { closePanel } from "../features/panels/close";
  import { panelWidth } from "../core/kit/panel-width";
  import { ALL_ALERTS, ALL_SITES } from "../core/protocol/problems";
  import Footer from "./bars/Footer.svelte";
  import RefusedMap from "../map/pane/RefusedMap.svelte";
  import ShutOut from "../features/account/ShutOut.svelte";

  const PRELOAD_DELAY_MS = 800;

  // The account is first, because it must remove a token from the URL before the session reads the URL.
  const account = new Account();
  const session = new Session();
  const panes = new Panes();
  const theme = new Theme();
  const keyboard = new Keyboard();

  let map = $state.raw<MapView>();
  let nowMs = $state(Date.now());
  /** The current time by the peer's clock. */
  const peerNowMs = $derived(nowMs + session.state.clockOffsetMs);
  /** The time of the nodes on the map, by the peer's clock. Their ages are computed with it. */
  const shownMs = $derived(session.shown.pastMs ?? peerNowMs);
  let pageWidth = $state(0);
  let pageHeight = $state(0);
  /** Width that the details cover at the right of the map. The map is centred in the space beside them. */
  const covered = $derived(session.card ? panelWidth(pageWidth) : 0);

  const { isHosted } = $derived(account);
  const { mode, screen, openProblem, charts } = $derived(session);
  const context = $derived({ session, map, theme, account, panes });
  const panel = $derived(session.state.view.panel);

  onMount(() => account.start());

  /** The panels, the table and the countdown show seconds. The map alone needs fewer ticks, which saves CPU time. */
  const tickMs = $derived(
    session.card || panel !== "" || mode === "table" || session.state.link.status === "lost" ? 1000 : 5000,
  );
  $effect(() => {
    nowMs = Date.now();
    const clock = setInterval(() => (nowMs = Date.now()), tickMs);
    return () => clearInterval(clock);
  });

  // A login changes what the peer sends, so all connections are opened again.
  $effect(() => {
    void account.epoch;
    if (account.isBusy || account.isShutOut) return undefined;
    return untrack(() => session.requests.start(() => void account.refresh()));
  });

  // The scripts of the details and the table are not needed for the first map. They are loaded soon after it, before the first click.
  const isLoaded = $derived(session.shown.loaded);
  $effect(() => {
    if (!isLoaded) return undefined;
    const load = () =>
      Promise.allSettled([
        import("../features/panels/DetailsPanel.svelte"),
        import("../features/table/TablePane.svelte"),
      ]);
    const timer = setTimeout(load, PRELOAD_DELAY_MS);
    return () => clearTimeout(timer);
  });

  // After a logout, nobody may use the terminals that are still open.
  $effect(() => {
    void account.epoch;
    untrack(() => {
      if (!account.isLoggedIn) panes.closeAll();
    });
  });
  // Without access to the map, the page shows no panes. They are closed, because their terminals would run their
  // commands again after the next login.
  $effect(() => {
    if (account.isShutOut) panes.closeAll();
  });

  $effect(() => theme.apply());
  const host = $derived(session.state.peer?.hostname ?? "");
  const { problems } = $derived(session.state);
  /** A wall screen has the banner only if something is wrong or unknown. */
  const hasBanner = $derived(
    session.health === "well" ? screen === "" : session.health !== "unsure" && screen !== "embed",
  );
  $effect(() => {
    const count = account.isShutOut ? "" : strings.problemCount(problems);
    document.title = [count, session.title, host, strings.appName].filter((part) => part !== "").join(" · ");
  });
</script>

<svelte:window
  onkeydown={(event) => screen !== "embed" && keyboard.press(event)}
  bind:innerWidth={pageWidth}
  bind:innerHeight={pageHeight}
/>

<div class="page">
  {#if screen === ""}
    <TopBar {context} onhelp={() => keyboard.openHelp()} />
    {#if account.isShutOut}<ShutOut {account} />{/if}
  {/if}
  {#if !account.isShutOut}
    {#if hasBanner && ["", ALL_SITES, ALL_ALERTS].includes(openProblem)}
      {#await import("../features/problems/ProblemBanner.svelte") then { default: ProblemBanner }}
        <ProblemBanner {session} {account} {panes} nowMs={shownMs} />
      {:catch}
        <Outdated />
      {/await}
    {/if}
    <!-- The map stays in the page while another view is shown, so that it is the same when the user returns. -->
    <main class={{ "hides-map": mode !== "map" || openProblem !== "" || charts !== null }}>
      {#if charts}
        {#await import("../features/chart-page/ChartPage.svelte") then { default: ChartPage }}
          {#key session.setting("charts")}<ChartPage
              {session}
              {theme}
              card={charts}
              {covered}
              nowMs={peerNowMs}
            />{/key}
        {:catch}
          <Outdated />
        {/await}
      {:else if openProblem !== ""}
        {#await import("../features/problem-page/ProblemsPane.svelte") then { default: ProblemsPane }}
          {#key openProblem}<ProblemsPane {context} nowMs={peerNowMs} />{/key}
        {:catch}
          <Outdated />
        {/await}
      {:else if mode === "table"}
        {#await import("../features/table/TablePane.svelte") then { default: TablePane }}
          <TablePane {session} {covered} nowMs={shownMs} />
        {:catch}
          <Outdated />
        {/await}
      {:else if mode === "resources"}
        {#await import("../features/resources/ResourcesPane.svelte") then { default: ResourcesPane }}
          <ResourcesPane {session} {theme} {covered} nowMs={shownMs} />
        {:catch}
          <Outdated />
        {/await}
      {/if}
      <MapPane {session} {theme} {isHosted} {covered} nowMs={shownMs} bind:map />
      {#if session.isPast && session.past}
        {#await import("../features/history/PastNotes.svelte") then { default: PastNotes }}
          <PastNotes {session} past={session.past} {covered} nowMs={peerNowMs} />
        {:catch}
          <Outdated />
        {/await}
      {/if}
      {#if session.peersOpen}
        {#await import("../features/panels/PeersPanel.svelte") then { default: PeersPanel }}
          <PeersPanel {session} {isHosted} {covered} nowMs={peerNowMs} onclose={() => closePanel(session)} />
        {:catch}
          <Outdated />
        {/await}
      {/if}
      {#if session.changesOpen}
        {#await import("../features/changes/Changes.svelte") then { default: Changes }}
          <Changes
            {session}
            {account}
            {panes}
            {covered}
            nowMs={peerNowMs}
            onclose={() => closePanel(session)}
          />
        {:catch}
          <Outdated />
        {/await}
      {/if}
      {#if session.card}
        {#await import("../features/panels/DetailsPanel.svelte") then { default: DetailsPanel }}
          <DetailsPanel {session} {account} {panes} nowMs={peerNowMs} />
        {:catch}
          <Outdated />
        {/await}
      {/if}
      {#if session.state.link.status === "lost" && screen === ""}
        <p class="stale caution" role="alert">
          {#if session.requests.isRefused}
            <RefusedMap {isHosted} />
          {:else}
            {strings.staleMap}
          {/if}
        </p>
      {/if}
    </main>
    {#if session.state.probes && screen === ""}<LogsInAddress {session} {account} {panes} />{/if}
    {#if panes.list.length > 0}
      {#await import("../features/control/PaneDock.svelte") then { default: PaneDock }}
        <!-- The past has no controls. Logs and terminals keep running, and return with the present. -->
        <div style:display={session.isPast || screen !== "" ? "none" : "contents"}>
          <PaneDock {panes} {theme} {pageHeight} />
        </div>
      {:catch}
        <Outdated />
      {/await}
    {/if}
    <Footer {session} {nowMs}>
      {#if session.isPast || session.state.peer?.hasHistory}
        {#await import("../features/history/TimeStrip.svelte") then { default: TimeStrip }}
          <TimeStrip {session} {map} nowMs={peerNowMs} />
        {:catch}
          <Outdated />
        {/await}
      {/if}
    </Footer>
  {/if}
  {#if screen !== ""}
    {#await import("../features/screens/ScreenLine.svelte") then { default: ScreenLine }}
      <ScreenLine {session} {account} {theme} {map} {nowMs} />
    {:catch}
      <Outdated />
    {/await}
  {/if}
  <NoticeLine />
  {#if account.isRenewable}
    {#await import("../features/account/SessionRenewal.svelte") then { default: SessionRenewal }}
      <SessionRenewal {account} />
    {/await}
  {/if}
</div>
{#if screen !== "embed"}
  {#await import("./shortcuts/Shortcuts.svelte") then { default: Shortcuts }}
    <Shortcuts {context} {keyboard} />
  {:catch}
    <Outdated />
  {/await}
{/if}

<style>
  .page {
    display: flex;
    flex-direction: column;
    block-size: 100%;
  }

  /* If the window is not high enough, only the map and the panes become smaller. */
  .page > :global(:is(header, footer)) {
    flex: none;
  }

  main {
    position: relative;
    display: grid;
    flex: 1;
    grid-template-rows: minmax(0, 1fr) minmax(0, auto);
    grid-template-columns: minmax(0, 1fr);
    /* Panes at the bottom leave room for the details. */
    min-block-size: 180px;
    overflow: hidden;
  }

  /* The row of problems covers the upper margin of the map (`map/scene/camera.ts`). So no node moves when the row appears. */
  .page:has(> :global(.problem-row)) {
    --problem-row: 44px;
  }

  main > :global(.pane) {
    margin-block-start: calc(-1 * var(--problem-row, 0px));
  }

  .hides-map > :global(.pane) {
    visibility: hidden;
  }

  .stale {
    position: absolute;
    inset-block-start: 12px;
    inset-inline-start: 50%;
    padding: 6px 14px;
    border-radius: 16px;
    box-shadow: 0 0 0 1px var(--line);
    font-size: 12px;
    transform: translateX(-50%);
  }
</style>
