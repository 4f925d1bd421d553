<script lang="ts">
  import type { Account } from "./account.svelte";
  import { formatDate } from "../../core/format";
  import type { LoginStatus } from "../../core/net/login";
  import { viewStrings } from "../../core/view-strings";
  import LoginForm from "./LoginForm.svelte";
  import Prose from "../../core/kit/Prose.svelte";

  let { account, status }: { account: Account; status: LoginStatus } = $props();
  const { role } = $derived(status);
  const rights = $derived.by(() => {
    if (!role) return viewStrings.loginMayNothing;
    if (account.isHosted && role === "lifecycle") return viewStrings.invitationLifecycle;
    return viewStrings.loginRoles[role];
  });
</script>

{#if account.isLoggedIn}
  {#if account.isHosted}<p class="note"><Prose text={viewStrings.invitationNote} /></p>{/if}
  <dl class="terms">
    {#if status.person !== ""}
      <dt>{viewStrings.loginPerson}</dt>
      <dd>{status.person}</dd>
    {/if}
    <dt>{viewStrings.loginMay}</dt>
    <dd>{rights}</dd>
    {#if status.expiresMs !== null}
      <dt>{viewStrings.loginExpires}</dt>
      <dd>{formatDate(status.expiresMs)}</dd>
    {/if}
    <dt>{account.isHosted ? viewStrings.invitationId : viewStrings.loginId}</dt>
    <dd><code>{status.id}</code></dd>
  </dl>
  <button type="button" class="button" onclick={() => account.logOut()}>{viewStrings.logout}</button>
{:else}
  <LoginForm {account} />
{/if}

<style>
  dl,
  .note {
    margin-block-end: 12px;
  }

  dt {
    color: var(--muted);
  }

  code {
    font-family: var(--mono);
  }
</style>
