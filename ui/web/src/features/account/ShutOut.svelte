<script lang="ts">
  import type { Account } from "./account.svelte";
  import { viewStrings } from "../../core/view-strings";
  import DeviceRequest from "./DeviceRequest.svelte";
  import LoginForm from "./LoginForm.svelte";
  import { rememberWantedView } from "./wanted-view";

  interface Props {
    account: Account;
  }
  let { account }: Props = $props();

  const title = $derived.by(() => {
    if (account.deviceRequest) return viewStrings.device.confirmTitle;
    if (account.status?.signInOrigin) return viewStrings.memberShutOut;
    return account.isHosted ? viewStrings.invitationShutOut : viewStrings.loginShutOut;
  });

  $effect(rememberWantedView);
</script>

<main class="card" aria-labelledby="shut-out">
  <h2 id="shut-out">{title}</h2>
  {#if account.deviceRequest === null}
    <LoginForm {account} />
  {:else}
    <DeviceRequest {account} />
  {/if}
</main>

<style>
  main {
    margin: auto;
    inline-size: min(440px, calc(100% - 32px));
    padding: 24px 28px 28px;
  }

  h2 {
    margin: 0 0 12px;
    font-size: 15px;
  }
</style>
