<script lang="ts">
  import Icon from "../kit/Icon.svelte";
  import type { Link } from "./urls";

  let { links }: { links: readonly Link[] } = $props();
</script>

{#each links as { href, text } (href)}
  <a class="link" {href} target="_blank" rel="noopener noreferrer" title={href}>
    <span class="truncate">{text}</span><Icon name="window" size={11} />
  </a>
{/each}

<style>
  a {
    max-inline-size: 100%;
    min-block-size: 24px;
    vertical-align: middle;
  }

  a:not(:last-of-type) {
    margin-inline-end: 10px;
  }
</style>
