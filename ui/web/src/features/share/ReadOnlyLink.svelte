<!-- A link with which others can see this view, and its QR code. -->
<script lang="ts">
  import { isLocal } from "../../core/net/login";
  import CopyButton from "../../core/kit/CopyButton.svelte";
  import QrCode from "../../core/kit/QrCode.svelte";
  import { shareStrings } from "./strings";

  interface Props {
    link: string;
    /** The end of its token. `null` if it needs none. */
    expiresMs: number | null;
  }
  let { link, expiresMs }: Props = $props();

  /** A camera cannot read the code of a longer link at this size. */
  const QR_CHARS_MAX = 1000;

  const hasCode = $derived(link.length <= QR_CHARS_MAX);
</script>

<div>
  <input
    class="field"
    readonly
    aria-label={shareStrings.rows.readOnly.title}
    value={link}
    onfocus={(event) => event.currentTarget.select()}
  />
  <CopyButton text={link} what={shareStrings.theReadOnlyLink} />
</div>
{#if hasCode}<QrCode text={link} label={shareStrings.qrCode} />{/if}
<p class="minor">
  {expiresMs === null ? shareStrings.needsNoToken : shareStrings.readOnlyUntil(expiresMs)}
  {#if !hasCode}{shareStrings.noQrCode}{/if}
  {#if isLocal(link)}{shareStrings.localAddress}{/if}
</p>

<style>
  div {
    display: flex;
    align-items: center;
    gap: 6px;
  }

  input {
    flex: 1;
    font-family: var(--mono);
    text-overflow: ellipsis;
  }
</style>
