<!-- The chain of dependencies from the cause of a problem to its outermost client. As on the map, an arrow leads from a client to its server. -->
<script lang="ts">
  import type { Problem } from "../../core/protocol/problems";
  import { problemStrings } from "../problems/strings";

  let { problem }: { problem: Problem } = $props();

  const cause = $derived(problem.suspects.length > 0 ? problemStrings.suspect : problemStrings.cause);
</script>

<section aria-label={problemStrings.path}>
  <h3>{problemStrings.path}</h3>
  <ol role="list">
    {#each problem.steps as { name, impact }, i (i)}
      <li>
        {#if i > 0}<svg viewBox="0 0 32 32" aria-hidden="true"><path d="M29 16H4m6-5-6 5 6 5" /></svg>{/if}
        <p class={{ cause: i === 0, affected: impact !== "" }}>
          <b>{name}</b>{#if i === 0}&nbsp;· {cause}{/if}
          <span>{impact}</span>
        </p>
      </li>
    {/each}
  </ol>
</section>

<style>
  ol,
  li {
    display: flex;
    margin: 0;
    padding: 0;
  }

  li {
    flex: 1 1 0;
    min-inline-size: 0;
    max-inline-size: max-content;
  }

  p {
    align-content: center;
    padding: 8px 12px;
    border: 1px solid var(--line-strong);
    border-radius: var(--radius);
  }

  span {
    display: block;
    font-size: 12px;
  }

  .affected {
    border-color: var(--severity);
  }

  .cause {
    border: 2px solid var(--severity);
    background: var(--severity-soft);
    color: var(--severity);
  }

  svg {
    align-self: center;
    inline-size: 32px;
    fill: none;
    stroke: var(--severity);
    stroke-linecap: round;
    stroke-width: 2;
  }

  @media (width < 760px) {
    ol,
    li {
      flex: none;
      flex-direction: column;
      max-inline-size: none;
    }

    svg {
      inline-size: 22px;
      rotate: 90deg;
    }
  }
</style>
