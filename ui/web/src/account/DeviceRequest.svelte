<!-- On a device that has scanned a QR code: shows its number, and waits for the token. See `ui/src/auth/devices.rs`. -->
<script lang="ts">
  import type { Account } from "../account.svelte";
  import { pathUrl, poll, request } from "../net/api";
  import { fields, text } from "../protocol/parse";
  import { viewStrings } from "../views/strings";

  let { account }: { account: Account } = $props();

  const INTERVAL_MS = 1000;
  const key = crypto.getRandomValues(new Uint32Array(4)).join("-");

  let number = $state("");

  async function ask(code: string, signal: AbortSignal): Promise<void> {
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
    account.deviceCode = "";
  }

  $effect(() => {
    const code = account.deviceCode;
    return poll(INTERVAL_MS, (signal) => ask(code, signal));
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
