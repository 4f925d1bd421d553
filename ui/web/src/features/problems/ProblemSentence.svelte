<!-- The cause of a problem, its impact, and its time. -->
<script lang="ts">
  import type { Problem } from "../../core/protocol/problems";
  import { problemStrings } from "./strings";

  let { problem, nowMs }: { problem: Problem; nowMs: number } = $props();
</script>

<span class="hidden-visually">{problemStrings.severity(problem)}:</span>
<b>{problem.summary}</b>.
{problem.impact && `${problem.impact}.`}
<span class="when">{problemStrings.when(problem, nowMs)}.</span>
