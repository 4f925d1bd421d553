<!-- The content of the menu "Share". -->
<script lang="ts">
  import type { CommandContext } from "../commands/command";
  import { isPossible, saveAs, titleOf, type Format } from "./formats";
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
    { ...rows.diagram, formats: ["mmd", "d2"] },
    { ...rows.tables, formats: ["nodes", "edges"] },
    { ...rows.data, formats: ["view", "report"] },
  ];

  function save(format: Format): void {
    onclose();
    saveAs(format, context);
  }
</script>

<h2>{shareStrings.save}</h2>
{#each ROWS as { title, hint, formats } (title)}
  {@const disabled = !formats.every((format) => isPossible(format, context.session.mode))}
  <div class="row">
    <p>{title}<span>{disabled ? shareStrings.onlyOnMap : hint}</span></p>
    {#each formats as format (format)}
      <button
        type="button"
        class="button"
        aria-label={titleOf(format)}
        aria-disabled={disabled}
        onclick={() => disabled || save(format)}>{buttons[format]}</button
      >
    {/each}
  </div>
{/each}
<h2 class="second">{shareStrings.screens}</h2>
<ScreenLinks session={context.session} isHosted={context.account.isHosted} />

<style>
  h2 {
    margin: 0 0 4px;
    font-size: 13px;
    font-weight: 600;
  }

  .second {
    margin-block-start: 10px;
    padding-block-start: 12px;
    border-block-start: 1px solid var(--line);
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

  p {
    margin: 0;
  }

  span {
    display: block;
    color: var(--muted);
    font-size: 12px;
  }
</style>
