<script lang="ts">
  interface Props {
    /** A text with commands between backticks. */
    text: string;
  }
  let { text }: Props = $props();
</script>

{#each text.split("`") as part, i (i)}{#if i % 2 === 1}<code>{part}</code>{:else}{part}{/if}{/each}

<style>
  /* A command is split only if it is longer than a line. */
  code {
    display: inline-block;
    max-inline-size: 100%;
    padding: 0 3px;
    border-radius: 3px;
    background: var(--hover);
    color: var(--text);
    font-family: var(--mono);
    font-size: 0.95em;
  }
</style>
