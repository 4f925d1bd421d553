<!-- The content of the menu "Share". -->
<script lang="ts">
  import type { CommandContext } from "../commands/command";
  import { notice } from "../../core/kit/notice.svelte";
  import { sentence } from "../../core/format";
  import { pathUrl, request } from "../../core/net/api";
  import { authorization, currentToken } from "../../core/net/token";
  import { fields, text } from "../../core/protocol/parse";
  import { copyLink } from "./copy-link";
  import { isPossible, titleOf, type Format } from "./formats";
  import { saveAs } from "./save-as";
  import { linkTo } from "../../core/net/view-link";
  import ReadOnlyLink from "./ReadOnlyLink.svelte";
  import ScreenLinks from "./ScreenLinks.svelte";
  import { shareStrings } from "./strings";

  interface Props {
    context: CommandContext;
    onclose: () => void;
  }
  let { context, onclose }: Props = $props();

  const { rows, buttons } = shareStrings;
  const ROWS: readonly { title: string; hint: string; formats: Format[] }[] = [
    { ...rows.picture, formats: ["svg", "png"] },
    { ...rows.tables, formats: ["nodes", "edges"] },
    { ...rows.data, formats: ["view", "report"] },
  ];

  const { account, session } = $derived(context);

  let readOnly = $state.raw<{ token: string; expiresMs: number | null }>();

  async function createReadOnly(): Promise<void> {
    let token = currentToken();
    // A hosted service makes no copies. An invitation is read-only anyway, but the token of a member is personal.
    if (account.isHosted && account.isRenewable) return notice.show(shareStrings.membersOnly, "problem");
    if (token !== "" && !account.isHosted) {
      const url = pathUrl(document.baseURI, "api/login/read-only");
      const outcome = await request("POST", url, undefined, authorization());
      if (!outcome.ok)
        return notice.show(outcome.message ? sentence(outcome.message) : shareStrings.unreachable, "problem");
      token = text(fields<"NewToken">(outcome.body)?.token);
    }
    readOnly = { token, expiresMs: account.status?.expiresMs ?? null };
  }

  function copy(): void {
    onclose();
    void copyLink();
  }

  function save(format: Format): void {
    onclose();
    saveAs(format, context);
  }
</script>

<div class="row">
  <p>{rows.link.title}<span class="minor">{rows.link.hint}</span></p>
  <button type="button" class="button wide" onclick={copy}>{shareStrings.copyLink}</button>
</div>
<div class="row">
  <p>{rows.readOnly.title}<span class="minor">{rows.readOnly.hint}</span></p>
  <button type="button" class="button wide" onclick={createReadOnly}>{shareStrings.createReadOnly}</button>
</div>
{#if readOnly}
  <ReadOnlyLink
    link={linkTo(location.href, session.state.view, readOnly.token)}
    expiresMs={readOnly.expiresMs}
  />
{/if}
<h2>{shareStrings.save}</h2>
{#each ROWS as { title, hint, formats } (title)}
  {const disabled = $derived(!formats.every((format) => isPossible(format, session.mode)))}
  <div class="row">
    <p>{title}<span class="minor">{disabled ? shareStrings.onlyOnMap : hint}</span></p>
    {#each formats as format (format)}
      <button
        type="button"
        class={["button", { wide: formats.length === 1 }]}
        aria-label={titleOf(format)}
        aria-disabled={disabled}
        onclick={() => disabled || save(format)}
      >
        {buttons[format]}
      </button>
    {/each}
  </div>
{/each}
<h2>{shareStrings.screens}</h2>
<ScreenLinks {session} isHosted={account.isHosted} token={readOnly?.token ?? ""} />

<style>
  h2 {
    margin: 10px 0 4px;
    padding-block-start: 12px;
    border-block-start: 1px solid var(--line);
  }

  .wide {
    grid-column: span 2;
  }

  .row {
    display: grid;
    grid-template-columns: 1fr 88px 88px;
    align-items: center;
    gap: 6px;
    padding-block: 4px;
  }

  .button {
    padding-inline: 0;
  }

  span {
    display: block;
  }
</style>
