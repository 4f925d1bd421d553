<!-- The QR code that logs in another device, and the field for the number that this device then shows. -->
<script lang="ts">
  import { onMount } from "svelte";
  import CopyButton from "../../core/kit/CopyButton.svelte";
  import Prose from "../../core/kit/Prose.svelte";
  import QrCode from "../../core/kit/QrCode.svelte";
  import { sentence } from "../../core/format";
  import { pathUrl, request } from "../../core/net/api";
  import { fields, text, wholeNumber } from "../../core/protocol/parse";
  import { linkTo } from "../../core/net/view-link";
  import { EMPTY_VIEW } from "../../core/model/url";
  import { viewStrings } from "../../core/view-strings";
  import { isLocal } from "../../core/net/login";

  const texts = viewStrings.device;
  /** The response to a number before any device has opened the code. Only then does the code stay valid. */
  const TOO_EARLY = 409;
  const page = linkTo(location.href, EMPTY_VIEW, "").replace(/#.*/, "");

  let offer = $state.raw<{ link: string; validMs: number } | null>(null);
  let notificationLink = $state("");
  let number = $state("");
  let message = $state("");

  async function create(): Promise<void> {
    const outcome = await request("POST", pathUrl(document.baseURI, "api/login/device"));
    const made = outcome.ok ? fields<"DeviceOffer">(outcome.body) : null;
    offer = made && {
      link: `${page}#device=${text(made.code)}`,
      validMs: 1000 * wholeNumber(made.expiresIn),
    };
    notificationLink = text(made?.notificationLink);
    message = outcome.ok ? "" : sentence(outcome.message) || texts.failed;
  }

  async function confirm(event: SubmitEvent): Promise<void> {
    event.preventDefault();
    const outcome = await request("POST", pathUrl(document.baseURI, "api/login/device/confirmation"), {
      number,
    });
    number = "";
    if (outcome.status !== TOO_EARLY) offer = null;
    message = outcome.ok ? texts.done : sentence(outcome.message) || texts.failed;
  }

  function expire(): void {
    offer = null;
    message = texts.expired;
  }

  onMount(() => void create());
  $effect(() => {
    const timer = offer ? setTimeout(expire, offer.validMs) : undefined;
    return () => clearTimeout(timer);
  });
</script>

<h2>{texts.title}</h2>
{#if notificationLink !== "" && new URL(notificationLink).origin !== location.origin}
  <p class="notice caution"><span><Prose text={texts.otherPage(notificationLink)} /></span></p>
{:else if isLocal(page)}
  <p class="notice caution"><span><Prose text={texts.localPage} /></span></p>
{/if}
{#if offer}
  <p>{texts.how}</p>
  <QrCode text={offer.link} label={texts.qrCode} />
  <form onsubmit={confirm}>
    <input
      class="field"
      inputmode="numeric"
      autocomplete="off"
      required
      aria-label={texts.number}
      placeholder={texts.number}
      bind:value={number}
    />
    <button type="submit" class="button strong">{texts.confirm}</button>
    <CopyButton text={offer.link} what={texts.link} />
  </form>
  <p class="minor">{texts.warning}</p>
{/if}
<p role="status">{message}</p>
{#if offer || message !== ""}<p>
    <button type="button" class="button" onclick={create}>{texts.again}</button>
  </p>{/if}

<style>
  p {
    margin-block-start: 8px;
    overflow-wrap: anywhere;
  }

  form {
    display: flex;
    align-items: center;
    gap: 6px;
  }

  input {
    flex: 1;
  }
</style>
