<script lang="ts">
  import type { Account } from "../account.svelte";
  import { strings } from "../strings";
  import { viewStrings } from "./strings";
  import Icon from "../kit/Icon.svelte";
  import AccountDetails from "./AccountDetails.svelte";

  interface Props {
    account: Account;
  }
  let { account }: Props = $props();

  let menu = $state<HTMLElement>();
  let wasOpened = $state(false);
  const status = $derived(account.status);
  const level = $derived(status?.level ?? null);
  const title = $derived(account.isLoggedIn && level ? viewStrings.loginAs(level) : strings.loginNobody);

  // If a login link did not work, the menu opens and shows the reason.
  $effect(() => {
    if (account.problem !== "" && !account.isShutOut) menu?.showPopover();
  });
</script>

{#if status && !account.isShutOut}
  <button type="button" class="opener" class:active={account.isLoggedIn} popovertarget="account" {title}>
    <Icon name="person" />
    <span class="level">{account.isLoggedIn && level ? level : strings.loginButton}</span>
  </button>
  <div
    id="account"
    popover="auto"
    role="dialog"
    aria-label={viewStrings.login}
    bind:this={menu}
    ontoggle={() => (wasOpened = true)}
  >
    <h2>{title}</h2>
    {#if wasOpened}
      <AccountDetails {account} {status} />
    {/if}
  </div>
{/if}

<style>
  .opener {
    display: inline-flex;
    align-items: center;
    align-self: center;
    gap: 6px;
    block-size: 30px;
    padding-inline: 8px;
    border-radius: var(--radius-s);
    color: var(--muted);
    font-size: 12px;
    white-space: nowrap;
    transition: background var(--quick);
  }

  .opener:hover {
    background: var(--hover);
    color: var(--text);
  }

  .active {
    color: var(--accent);
  }

  #account {
    inset: 50px 16px auto auto;
    inline-size: min(360px, calc(100vw - 32px));
  }

  h2 {
    margin: 0 0 8px;
  }
</style>
