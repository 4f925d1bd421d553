<!-- The problems that have ended, for a hosted service. It has no history, so there is no timeline that shows them. -->
<script lang="ts">
  import { formatMoment } from "../history/times";
  import Icon from "../kit/Icon.svelte";
  import Popover from "../kit/Popover.svelte";
  import { formatAge } from "../model/format";
  import { parseProblems, type Problem } from "./problems";
  import { get, pathUrl, poll } from "../net/api";
  import { problemStrings } from "./strings";

  const INTERVAL_MS = 5000;

  let isOpen = $state(false);
  /** `null` until the service has responded. */
  let ended = $state.raw<readonly Problem[] | null>(null);

  async function ask(signal: AbortSignal): Promise<void> {
    const response = await get(
      pathUrl(document.baseURI, "api/problems", { since: "2000-01-01T00:00:00Z" }),
      signal,
    );
    if (response.type !== "ok") return;
    const problems = parseProblems(response.body).filter(({ untilMs }) => untilMs !== null);
    ended = problems.sort((a, b) => b.sinceMs - a.sinceMs);
  }

  $effect(() => (isOpen ? poll(INTERVAL_MS, ask) : undefined));
</script>

<button type="button" class="bar-button" popovertarget="ended-problems" aria-label={problemStrings.ended}>
  <Icon name="changes" size={15} />
  <span class="wide-only">{problemStrings.ended}</span>
</button>
<Popover
  id="ended-problems"
  label={problemStrings.ended}
  bar="top"
  width={620}
  onchange={(open) => (isOpen = open)}
>
  {#each ended ?? [] as { isCritical, summary, impact, evidence, sinceMs, untilMs }, i (i)}
    <details>
      <summary>
        <b class:critical={isCritical}>{isCritical ? problemStrings.critical : problemStrings.warning}</b>
        {summary}.
        <span
          >{problemStrings.lasted(
            formatMoment(sinceMs, Date.now()),
            formatAge((untilMs ?? sinceMs) - sinceMs),
          )}</span
        >
      </summary>
      <ul>
        {#each [impact, ...evidence].filter(Boolean) as line, k (k)}<li>{line}</li>{/each}
      </ul>
    </details>
  {:else}
    {#if ended}<p>{problemStrings.noneEnded}</p>{/if}
  {/each}
</Popover>

<style>
  summary {
    padding-block: 6px;
    overflow-wrap: anywhere;
    cursor: pointer;
  }

  b {
    color: var(--warn);
  }

  b.critical {
    color: var(--danger);
  }

  summary span,
  ul {
    color: var(--muted);
  }

  ul {
    margin: 0 0 6px;
    padding-inline-start: 32px;
    list-style: disc;
    overflow-wrap: anywhere;
  }

  @media (width < 1000px) {
    .wide-only {
      display: none;
    }
  }
</style>
