<script lang="ts">
  import { formatDate } from "../../core/format";
  import { changeStrings } from "./strings";

  interface Props {
    atMs: number;
    nowMs: number;
  }
  let { atMs, nowMs }: Props = $props();
</script>

<time datetime={new Date(atMs).toISOString()} title={formatDate(atMs)}>
  {changeStrings.clock(atMs, nowMs)}
</time>
<span class="minor">{changeStrings.ago(atMs, nowMs)}</span>

<style>
  time {
    margin-inline-end: 3px;
  }
</style>
