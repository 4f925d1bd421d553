<!-- On a device that has scanned a QR code: shows its number, and waits for the token. See `ui/src/auth/devices.rs`. -->
<script lang="ts">
  import type { Account } from "./account.svelte";
  import { pathUrl, poll, request } from "../../core/net/api";
  import { fields, text } from "../../core/protocol/parse";
  import { viewStrings } from "../../core/view-strings";
  import { type DeviceRequest, endDeviceRequest } from "./device-request";

  let { account }: { account: Account } = $props();

  const INTERVAL_MS = 1000;

  let number = $state("");

  async function ask({ code, key }: DeviceRequest, signal: AbortSignal): Promise<void> {
    const outcome = await request(
      "POST",
      pathUrl(document.baseURI, "api/login/device/request"),
      { code, key },
      {},
    );
    if (signal.aborted) return;
    const state = outcome.ok ? fields<"DeviceState">(outcome.body) : null;
    number = text(state?.number) || number;
    const token = text(state?.token);
    if (token !== "") await account.use({ token });
    else if (!outcome.ok && outcome.message !== "") account.problem = outcome.message;
    else return;
    endDeviceRequest();
    account.deviceRequest = null;
  }

  $effect(() => {
    const pending = account.deviceRequest;
    return pending ? poll(INTERVAL_MS, (signal) => ask(pending, signal)) : undefined;
  });
</script>

<p>{viewStrings.device.enterThere}</p>
<output aria-label={viewStrings.device.number}>{number || "…"}</output>

<style>
  output {
    display: block;
    margin-block-start: 16px;
    font: 600 40px var(--mono);
    letter-spacing: 0.2em;
    text-align: center;
  }
</style>
