<!-- Shows the silence of a subject. A person with the role `lifecycle` can set it and end it. -->
<script lang="ts">
  import { tick } from "svelte";
  import type { Account } from "../account.svelte";
  import { formatMoment, rfc3339 } from "../history/times";
  import Prose from "../kit/Prose.svelte";
  import { sentence } from "../model/format";
  import { includes } from "../account/login";
  import { fields } from "../protocol/parse";
  import type { Silence } from "./problems";
  import { pathUrl, request } from "../net/api";
  import { isOfDemo } from "../protocol/sources";
  import type { Session } from "../session";
  import { problemStrings, SILENCE_DURATIONS } from "./strings";

  interface Props {
    session: Session;
    account: Account;
    subject: string;
    /** The peer IDs of the hosts that the subject is on. */
    hosts: readonly string[];
    silence: Silence | null;
  }
  let { session, account, subject, hosts, silence }: Props = $props();

  let isChoosing = $state(false);
  /** The result of the last request, until the peer reports the new silence. */
  let message = $state("");
  let group = $state<HTMLElement>();

  const nowMs = (): number => Date.now() + session.state.clockOffsetMs;
  const live = $derived((session.state.probes ?? []).filter((probe) => !probe.stale && !isOfDemo(probe)));
  const isPossible = $derived(
    !session.isPast && !account.isHosted && session.screen === "" && live.length > 0,
  );
  const hasRole = $derived(includes(account.status?.level ?? null, "lifecycle"));
  const untilMs = $derived(silence?.untilMs);
  $effect(() => {
    void [subject, untilMs, hasRole];
    message = "";
  });

  function explainRole(): void {
    message = problemStrings.silenceNeedsRole;
  }

  async function setChoosing(choosing: boolean): Promise<void> {
    isChoosing = choosing;
    await tick();
    group?.querySelector("button")?.focus();
  }

  /** Asks each live host of the subject. Any host takes a silence for all hosts, also that of a lost one. */
  async function set(of: string, durationMs: number): Promise<void> {
    void setChoosing(false);
    const ids = live.map(({ id }) => id);
    const own = ids.filter((id) => hosts.includes(id));
    const fallback = ids.find((id) => id === session.state.peer?.id) ?? ids[0] ?? "";
    const fromMs = nowMs();
    const query = { subject: of, from: rfc3339(fromMs), until: rfc3339(fromMs + durationMs) };
    for (const host of own.length > 0 ? own : [fallback]) {
      const path = `api/hosts/${encodeURIComponent(host)}/silences`;
      const outcome = await request("POST", pathUrl(document.baseURI, path, query));
      message = outcome.ok
        ? problemStrings.silenceSaved
        : sentence(outcome.message) || problemStrings.silenceFailed;
      if (!outcome.ok || fields<"NewSilence">(outcome.body)?.isForAllHosts === true) return;
    }
  }
</script>

<div bind:this={group}>
  {#if silence}
    {@const { subject: of, hostName, person } = silence}
    <span>{problemStrings.silenced(hostName, untilMs ? formatMoment(untilMs, nowMs()) : "", person)}</span>
    {#if isPossible && untilMs}
      <button
        type="button"
        class="button"
        aria-disabled={!hasRole}
        onclick={() => (hasRole ? set(of, 0) : explainRole())}>{problemStrings.endSilence}</button
      >
    {/if}
  {:else if isPossible && isChoosing}
    <span>{problemStrings.silenceFor}</span>
    {#each SILENCE_DURATIONS as [label, durationMs] (label)}
      <button type="button" class="button" onclick={() => set(subject, durationMs)}>{label}</button>
    {/each}
    <button type="button" class="link" onclick={() => setChoosing(false)}>{problemStrings.cancel}</button>
  {:else if isPossible}
    <button
      type="button"
      class="button"
      title={problemStrings.silenceHint(subject)}
      aria-disabled={!hasRole}
      onclick={() => (hasRole ? setChoosing(true) : explainRole())}>{problemStrings.silence}</button
    >
  {/if}
  <p role="status"><Prose text={message} /></p>
</div>

<style>
  div {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 6px;
    font-size: 12px;
  }

  .button:not(:hover) {
    background: var(--surface);
  }
</style>
