<!-- The problems in the details of a node, the worst first. -->
<script lang="ts">
  import Icon from "../../core/kit/Icon.svelte";
  import ShowMore from "../../core/kit/ShowMore.svelte";
  import type { Problem } from "../../core/protocol/problems";
  import ProblemSentence from "./ProblemSentence.svelte";
  import { problemStrings } from "./strings";

  interface Props {
    problems: readonly Problem[];
    /** The time of the details, by the peer's clock. */
    nowMs: number;
  }
  let { problems, nowMs }: Props = $props();

  /** Number of problems that are shown until the user asks for more. */
  const SHOWN = 2;

  let all = $state(false);
</script>

{#if problems.length > 0}
  <div>
    <ul aria-label={problemStrings.problems}>
      {#each all ? problems : problems.slice(0, SHOWN) as problem (problem.id)}
        <li class={["notice caution", { critical: problem.isCritical }]}>
          <Icon name="warn" size={14} />
          <span><ProblemSentence {problem} {nowMs} /></span>
        </li>
      {/each}
    </ul>
    <ShowMore hidden={problems.length - SHOWN} bind:open={all} />
  </div>
{/if}

<style>
  div {
    padding: 6px 18px 0;
  }

  li {
    position: relative;
    margin-block-start: 6px;
  }

  .critical {
    background: var(--danger-soft);
    color: var(--danger);
  }
</style>
