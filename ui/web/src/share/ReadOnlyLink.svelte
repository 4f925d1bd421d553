<!-- A link with which others can see this view, and its QR code. -->
<script lang="ts">
  import { encode } from "uqr";
  import { isLocal } from "../account/login";
  import CopyButton from "../kit/CopyButton.svelte";
  import { shareStrings } from "./strings";

  interface Props {
    link: string;
    /** The end of its token. `null` if it needs none. */
    expiresMs: number | null;
  }
  let { link, expiresMs }: Props = $props();

  /** A camera cannot read the code of a longer link at this size. */
  const QR_CHARS_MAX = 1000;

  const code = $derived(link.length <= QR_CHARS_MAX ? encode(link, { border: 4 }) : null);
  const squares = $derived(
    code?.data.flatMap((row, y) => row.flatMap((isDark, x) => (isDark ? `M${x} ${y}h1v1h-1z` : []))).join(""),
  );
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
{#if code}
  <svg viewBox="0 0 {code.size} {code.size}" role="img" aria-label={shareStrings.qrCode}>
    <rect width={code.size} height={code.size} fill="white" />
    <path d={squares} />
  </svg>
{/if}
<p class="minor">
  {expiresMs === null ? shareStrings.needsNoToken : shareStrings.readOnlyUntil(expiresMs)}
  {#if !code}{shareStrings.noQrCode}{/if}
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

  /* Cameras need dark squares on white, also in the dark theme. */
  svg {
    display: block;
    inline-size: 280px;
    margin: 8px auto;
    fill: black;
    forced-color-adjust: none;
    shape-rendering: crispEdges;
  }
</style>
