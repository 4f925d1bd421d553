<!-- Shows the current notice above the bottom of the page. -->
<script lang="ts">
  import { notice } from "./notice.svelte";
  import Prose from "./Prose.svelte";
</script>

<p role="status" class={{ shown: notice.text !== "", problem: notice.kind === "problem" }}>
  <Prose text={notice.text} />
</p>

<style>
  p {
    position: fixed;
    z-index: 3;
    inset: auto 0 96px;
    inline-size: fit-content;
    max-inline-size: min(440px, 90vw);
    margin: 0 auto;
    border-radius: var(--radius);
    pointer-events: none;
  }

  .shown {
    padding: 8px 14px;
    background: var(--text);
    box-shadow: var(--shadow-l);
    color: var(--surface);
  }

  .shown.problem {
    background: var(--warn-soft);
    box-shadow:
      var(--shadow-l),
      0 0 0 1px var(--warn);
    color: var(--warn);
  }
</style>
