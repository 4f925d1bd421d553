<script lang="ts">
  import type { Account } from "./account.svelte";
  import { sentence } from "../../core/format";
  import { strings } from "../../core/strings";
  import { viewStrings } from "../../core/view-strings";
  import Icon from "../../core/kit/Icon.svelte";
  import Prose from "../../core/kit/Prose.svelte";

  interface Props {
    account: Account;
  }
  let { account }: Props = $props();

  let pasted = $state("");
  const signInOrigin = $derived(account.status?.signInOrigin ?? "");
  const { device, operator, host } = viewStrings.loginWays;
  const ways = $derived(account.status?.hasOperator ? [device, operator, host] : [device, host]);
  const label = $derived(account.isHosted ? viewStrings.invitationPaste : viewStrings.loginPaste);

  async function submit(event: SubmitEvent): Promise<void> {
    event.preventDefault();
    await account.logIn(pasted);
    pasted = "";
  }
</script>

{#if account.problem !== ""}
  <p class="notice caution" role="alert">
    <Icon name="warn" size={14} /><span><Prose text={sentence(account.problem)} /></span>
  </p>
{/if}
{#if signInOrigin === location.origin}
  <p>
    <button type="button" class="button strong" onclick={() => account.signIn()}>{strings.signIn}</button>
  </p>
{:else if signInOrigin !== ""}
  <p>{strings.signInAt} <a href={signInOrigin + location.pathname + location.hash}>{signInOrigin}</a>.</p>
{/if}
{#if account.httpsAddress !== ""}
  <p>{viewStrings.loginHttps}</p>
  <p><a href={account.httpsAddress}>{account.httpsAddress.replace(/#.*/, "")}</a></p>
  <p class="note minor"><Prose text={viewStrings.loginHttpsNote} /></p>
{:else}
  {#if account.isHosted}
    <p>{viewStrings.invitationHow}</p>
  {:else}
    {#each ways as [title, how] (title)}<p><b>{title}</b><br /><Prose text={how} /></p>{/each}
  {/if}
  <form onsubmit={submit}>
    <!-- A password field, so that the token is not visible on a shared screen and the browser does not suggest it again. -->
    <input
      class="field"
      type="password"
      aria-label={label}
      placeholder={label}
      autocomplete="off"
      bind:value={pasted}
    />
    <button type="submit" class={["button", { strong: signInOrigin === "" }]}>{strings.loginButton}</button>
  </form>
{/if}

<style>
  p {
    margin: 0 0 10px;
    overflow-wrap: anywhere;
  }

  a {
    color: var(--accent);
  }

  form {
    display: flex;
    gap: 6px;
  }

  input {
    flex: 1;
  }
</style>
