<!-- The menu at the end of the top bar: the login, sharing, the theme and the help. -->
<script lang="ts">
  import type { CommandContext } from "../../features/commands/command";
  import Icon from "../../core/kit/Icon.svelte";
  import type { IconName } from "../../core/kit/icons";
  import { openPopover } from "../../core/kit/open-popover";
  import Outdated from "../../core/kit/Outdated.svelte";
  import Popover from "../../core/kit/Popover.svelte";
  import { ALL_ALERTS, ALL_SITES } from "../../core/protocol/problems";
  import { copyLink } from "../../features/share/copy-link";
  import { strings } from "../../core/strings";
  import AccountDetails from "../../features/account/AccountDetails.svelte";
  import { viewStrings } from "../../core/view-strings";

  interface Props {
    context: CommandContext;
    onhelp: () => void;
  }
  let { context, onhelp }: Props = $props();

  const { session, account, theme } = $derived(context);
  /** Without access to the map, the page itself has the login form. */
  const status = $derived(account.isShutOut ? null : account.status);
  const peer = $derived(account.isShutOut ? null : session.state.peer);
  const isDark = $derived(theme.name === "dark");

  // If a login link did not work, the menu opens and shows the reason. It waits until the link has been used,
  // because an ended token from an earlier login also sets a problem.
  $effect(() => {
    if (account.problem !== "" && !account.isBusy && !account.isShutOut) openPopover("menu");
  });
</script>

<button type="button" class="bar-button" popovertarget="menu">
  <span class="hidden-visually">{viewStrings.menu}</span>
  {#if status}
    <Icon name="person" size={15} />
    <span class="wide-only">{account.isLoggedIn ? viewStrings.loggedIn : strings.loginButton}</span>
  {/if}
  <Icon name="menu" />
</button>
<Popover id="menu" label={viewStrings.menu} bar="top" width={340}>
  {#snippet children(close)}
    {#snippet item(icon: IconName, label: string, run: () => unknown, keys = "")}
      <button
        type="button"
        class="item"
        onclick={() => {
          close();
          run();
        }}
      >
        <Icon name={icon} />{label}{#if keys}<kbd>{keys}</kbd>{/if}
      </button>
    {/snippet}
    {#if status}
      <section aria-label={viewStrings.login}>
        <h2>
          {account.isLoggedIn && status.role ? viewStrings.loginAs(status.role) : strings.loginNobody}
        </h2>
        <AccountDetails {account} {status} />
      </section>
    {/if}
    {#if !account.isShutOut}
      {#if account.isLoggedIn && !account.isHosted}
        {@render item("phone", viewStrings.device.item, () => openPopover("device"))}
      {/if}
      {@render item("table", viewStrings.sites, () => session.go.openProblem(ALL_SITES))}
      {@render item("bell", viewStrings.alerts, () => session.go.openProblem(ALL_ALERTS))}
      {@render item("link", viewStrings.copyLink, copyLink)}
      {@render item("download", viewStrings.shareItem, () => openPopover("share"))}
    {/if}
    {@render item(isDark ? "sun" : "moon", isDark ? viewStrings.themeToLight : viewStrings.themeToDark, () =>
      theme.darkness.toggle(),
    )}
    {@render item("help", viewStrings.help, onhelp, "?")}
    {#if peer}<p class="minor">{viewStrings.servedBy(peer.hostname, peer.version)}</p>{/if}
  {/snippet}
</Popover>

<Popover id="device" label={viewStrings.device.title} bar="top" width={360}>
  {#await import("../../features/account/DeviceOffer.svelte") then { default: DeviceOffer }}
    <DeviceOffer />
  {:catch}
    <Outdated />
  {/await}
</Popover>

<style>
  section {
    margin-block-end: 8px;
    padding-block-end: 14px;
    border-block-end: 1px solid var(--line);
    font-size: 12px;
  }

  h2 {
    margin-block-end: 6px;
  }

  .item {
    display: flex;
    align-items: center;
    gap: 10px;
    inline-size: calc(100% + 16px);
    block-size: 36px;
    margin-inline: -8px;
    padding-inline: 8px;
    border-radius: var(--radius-s);
    outline-offset: -2px;
  }

  .item:hover {
    background: var(--hover);
  }

  .item :global(svg) {
    color: var(--muted);
  }

  kbd {
    margin-inline-start: auto;
  }

  p {
    margin-block-start: 8px;
    padding-block-start: 12px;
    border-block-start: 1px solid var(--line);
    overflow-wrap: anywhere;
  }
</style>
