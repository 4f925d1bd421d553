<!-- All sites, the worst first. -->
<script lang="ts">
  import type { Account } from "../account/account.svelte";
  import Prose from "../../core/kit/Prose.svelte";
  import { get, optionsAt, pathUrl, poll } from "../../core/net/api";
  import type { Problem } from "../../core/protocol/problems";
  import { problemStrings } from "../problems/strings";
  import type { Session } from "../../core/session/session";
  import { viewStrings } from "../../core/view-strings";
  import { offersMonitoring } from "../settings/save";
  import CheckForm from "./CheckForm.svelte";
  import SiteRow from "./SiteRow.svelte";
  import { parseSites, type Site } from "./sites";
  import { siteStrings } from "./strings";

  interface Props {
    session: Session;
    account: Account;
    problems: readonly Problem[];
    nowMs: number;
  }
  let { session, account, problems, nowMs }: Props = $props();

  const INTERVAL_MS = 2000;

  /** `null` until the peer has responded. */
  let sites = $state.raw<readonly Site[] | null>(null);
  let hasFailed = $state(false);
  /** Each change loads the sites at once. */
  let changes = $state(0);

  const writer = $derived({ session, account });
  const onsaved = (): number => (changes += 1);

  $effect(() => {
    void changes;
    const url = pathUrl(document.baseURI, "api/sites", optionsAt({}, session.moment));
    return poll(INTERVAL_MS, async (signal) => {
      const response = await get(url, signal);
      if (signal.aborted) return;
      hasFailed = response.type !== "ok";
      if (response.type === "ok") sites = parseSites(response.body);
    });
  });
</script>

<h2>{viewStrings.sites}</h2>
{#if offersMonitoring(writer)}<div class="add">
    <CheckForm {writer} others={sites ?? []} {onsaved} />
  </div>{/if}
{#if hasFailed}<p class="footnote" role="alert">{siteStrings.failed}</p>{/if}
{#if sites?.length}
  <p class="minor">{siteStrings.legend}</p>
  <section>
    <table class="data-table" aria-label={viewStrings.sites}>
      <thead>
        <tr>
          {#each Object.values(siteStrings.columns) as label (label)}<th>{label}</th>{/each}
        </tr>
      </thead>
      <tbody>
        {#each new Map(sites.map((site) => [site.url, site])) as [url, site] (url)}
          <SiteRow
            {session}
            {account}
            {site}
            {nowMs}
            {onsaved}
            problems={problems.filter((one) => one.sites.includes(url))}
          />
        {/each}
      </tbody>
    </table>
  </section>
{:else if !hasFailed}
  <p class="view-empty" role="status"><Prose text={sites ? siteStrings.empty : problemStrings.loading} /></p>
{/if}

<style>
  .add {
    margin-block: 8px;
  }

  @media (width < 1000px) {
    thead {
      display: none;
    }
  }
</style>
