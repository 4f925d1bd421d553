<!-- One site, with its open and ended problems. In a narrow window the cells form a grid. -->
<script lang="ts">
  import type { Account } from "../account/account.svelte";
  import { SITES } from "../charts/address";
  import { chartStrings } from "../charts/strings";
  import IconButton from "../../core/kit/IconButton.svelte";
  import Links from "../../core/links/Links.svelte";
  import { parseLinks } from "../../core/links/urls";
  import { formatDate, formatMicros } from "../../core/format";
  import { EMPTY_VIEW } from "../../core/model/url";
  import type { Problem, SymptomEndpoint } from "../../core/protocol/problems";
  import { problemStrings } from "../problems/strings";
  import type { Session } from "../../core/session/session";
  import Maintenance from "../settings/Maintenance.svelte";
  import { describeOrigins } from "../settings/origins";
  import { offersMonitoring } from "../settings/save";
  import SiteSettings from "./SiteSettings.svelte";
  import { barOf, formatUptime, viewOf, type Site } from "./sites";
  import { siteStrings } from "./strings";

  interface Props {
    session: Session;
    account: Account;
    site: Site;
    problems: readonly Problem[];
    nowMs: number;
    onsaved: () => void;
  }
  let { session, account, site, problems, nowMs, onsaved }: Props = $props();

  const { columns } = siteStrings;
  const writer = $derived({ session, account });
  const { url, days, workload, certificateEndMs } = $derived(site);
  // A site that is not checked can be a hook, which a click would run.
  const [link] = $derived(site.state === "not checked" ? [] : parseLinks(url));
  const checkers = $derived(
    (session.state.probes ?? []).filter(({ hostname }) => site.hosts.includes(hostname)),
  );
  const timeLeft = (endMs: number): string =>
    siteStrings.certificate(endMs - (session.shown.pastMs ?? nowMs));

  function showOnMap(endpoint: SymptomEndpoint): void {
    session.go.openProblem("");
    const { at, settings } = session.state.view;
    session.go.restore({ ...EMPTY_VIEW, at, settings, ...viewOf(endpoint) });
    // The node can be in a folded group.
    if (session.card) session.go.open(session.card, true);
  }
</script>

{#snippet figure(label: string, value: number | null, format: (value: number) => string, title = "")}
  <td data-column={label} {title}>{value === null ? "–" : format(value)}</td>
{/snippet}

<tr>
  <th scope="row">
    {#if site.name}<p><b>{site.name}</b></p>{/if}
    {#if link}<Links
        links={[{ ...link, text: link.href.replace(/^https:\/\/|\/$/g, "") }]}
      />{:else}{url}{/if}
    {#if session.hasPast && !session.isPast}
      <IconButton
        icon="chart"
        small
        label={chartStrings.title(url)}
        onclick={() => session.go.openCharts({ topologyId: SITES, id: url })}
      />
    {/if}
    <p class="minor">{site.reason}</p>
    {#if site.origins.length > 0}
      <p class="minor">{describeOrigins(site.origins)} {siteStrings.checkedBy(site)}</p>
    {/if}
    {#if problems.length > 0}
      <details class="minor">
        <summary>{siteStrings.problems(problems.length)}</summary>
        {#each problems as problem, i (i)}
          <button type="button" class="link" onclick={() => session.go.openProblem(problem.reference)}>
            {problem.summary}. <span class="minor">{problemStrings.when(problem, nowMs)}.</span>
          </button>
        {/each}
      </details>
    {/if}
    <div class="settings">
      {#if offersMonitoring(writer)}<SiteSettings {writer} {site} {onsaved} />{/if}
      <Maintenance {writer} subject={url} hosts={checkers.map(({ id }) => id)} />
    </div>
  </th>
  <td>
    <b class="pill" data-state={site.state} title={siteStrings.check(site)}>
      {siteStrings.states[site.state]}
    </b>
  </td>
  <td class="wide">
    <div class="days" role="img" aria-label={siteStrings.days(days)}>
      {#each days as day, i (i)}
        {const { up, down } = $derived(barOf(day))}
        <span
          title={siteStrings.day(day, days.length - 1 - i)}
          style:--down="{down}%"
          style:--checked="{down + up}%"
        ></span>
      {/each}
    </div>
  </td>
  {@render figure(columns.day, site.uptimeDay, formatUptime)}
  {@render figure(columns.month, site.uptimeMonth, formatUptime)}
  {@render figure(columns.response, site.responseMicros, formatMicros)}
  {@render figure(
    columns.certificate,
    certificateEndMs,
    timeLeft,
    certificateEndMs ? formatDate(certificateEndMs) : "",
  )}
  <td class="wide">
    {#if workload}
      <button type="button" class="link" title={problemStrings.showOnMap} onclick={() => showOnMap(workload)}>
        {workload.name}
      </button>
    {/if}
  </td>
</tr>

<style>
  th,
  td {
    padding-block: 8px;
  }

  th {
    inline-size: 30%;
  }

  th,
  th :global(.truncate),
  .wide {
    white-space: normal;
  }

  summary,
  button {
    padding-block: 4px;
    cursor: pointer;
  }

  .settings {
    display: flex;
    flex-wrap: wrap;
    gap: 4px;
    margin-block-start: 4px;
    font-size: 12px;
  }

  [data-state="up"] {
    color: var(--ok);
  }

  [data-state="partial"] {
    color: var(--warn);
  }

  [data-state="down"] {
    background: var(--danger-soft);
    color: var(--danger);
  }

  .days {
    display: flex;
    gap: 2px;
    min-inline-size: 180px;
    forced-color-adjust: none;
  }

  .days span {
    flex: 1;
    block-size: 24px;
    border-radius: 2px;
    background: linear-gradient(
      to top,
      var(--danger) var(--down),
      color-mix(in srgb, var(--ok) 60%, var(--surface)) 0 var(--checked),
      var(--line) 0
    );
  }

  @media (width < 1000px) {
    tr {
      display: grid;
      grid-template-columns: repeat(4, minmax(0, 1fr));
      gap: 6px 0;
      padding-block: 10px;
    }

    tr:first-child {
      padding-block-start: 0;
      border: 0;
    }

    th,
    td {
      padding: 0;
    }

    th {
      grid-column: span 3;
      inline-size: auto;
      padding-inline-end: 16px;
    }

    th + td {
      justify-self: end;
    }

    .wide {
      grid-column: 1 / -1;
    }

    [data-column]::before {
      content: attr(data-column);
      display: block;
      color: var(--muted);
      font-size: 11px;
    }
  }
</style>
