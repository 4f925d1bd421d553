<!-- The next steps for a problem: its logs, and the start of its container. -->
<script lang="ts">
  import type { Account } from "../account/account.svelte";
  import { jobs } from "../control/jobs.svelte";
  import { CONTAINER } from "../../core/protocol/ids";
  import type { Panes } from "../control/panes.svelte";
  import { rfc3339 } from "../../core/times";
  import { notice } from "../../core/kit/notice.svelte";
  import { sentence } from "../../core/format";
  import Prose from "../../core/kit/Prose.svelte";
  import { parseActions, type Action, type Target } from "../../core/model/control";
  import { readQuote } from "./logs";
  import { containerOf } from "../control/container-target";
  import type { Problem } from "../../core/protocol/problems";
  import { problemStrings } from "./strings";
  import { get, poll } from "../../core/net/api";
  import { actionsUrl } from "../../core/net/control";
  import type { Session } from "../../core/session/session";

  interface Props {
    session: Session;
    account: Account;
    panes: Panes;
    problem: Problem;
    /** Whether it shares one row with the sentence of the problem. */
    isShort?: boolean;
  }
  let { session, account, panes, problem, isShort = false }: Props = $props();

  const ACTIONS_INTERVAL_MS = 5000;

  /** The container of the subject, if the page can control it. */
  const target = $derived.by(() => {
    const party = problem.parties.find(({ container }) => container !== "");
    return party && problem.kind !== "removed" ? containerOf(party, session, account) : null;
  });
  const url = $derived(target ? actionsUrl(document.baseURI, target) : "");
  const job = $derived(target ? jobs.of(target) : undefined);
  const jobStatus = $derived(job?.status);

  let actions = $state.raw<readonly Action[]>([]);
  const logs = $derived(actions.find(({ id }) => id === "logs"));
  const start = $derived(
    actions.find(
      (action): action is Action & { id: "start" | "unpause" } =>
        action.id === "start" || action.id === "unpause",
    ),
  );

  /** The row above the map has a further button if there are several problems. */
  const hasRoomForStart = $derived(!isShort || session.state.problems.length < 2);

  // A login or a change makes other actions possible.
  $effect(() => {
    void [account.epoch, jobStatus];
    if (url === "") return undefined;
    return poll(ACTIONS_INTERVAL_MS, async (signal) => {
      const response = await get(url, signal);
      if (!signal.aborted) actions = response.type === "ok" ? parseActions(response.body) : [];
    });
  });

  /** Opens the log at the quoted line, or else at the beginning of the problem. */
  async function openLogs(subject: Target): Promise<void> {
    const log = problem.differences.find(({ subject, log }) => log && subject === problem.subject)?.log;
    const target = (log && containerOf(log, session, account)) ?? subject;
    const { reference, sinceMs } = problem;
    const quoted = log && (await readQuote(log)).message;
    panes.open({
      action: "logs",
      target,
      command: [],
      problem: { reference, time: quoted?.time ?? rfc3339(sinceMs) },
    });
  }
</script>

{#snippet button({ label, isAllowed, reason }: Action, isBusy: boolean, run: () => unknown)}
  <button
    type="button"
    class="button"
    aria-disabled={!isAllowed || isBusy}
    title={isAllowed ? undefined : reason}
    onclick={() => (isAllowed ? isBusy || run() : notice.show(sentence(reason), "problem"))}
  >
    {label}
  </button>
{/snippet}

<div class={{ short: isShort }}>
  {#if target && logs}{@render button(logs, panes.isFull, () => openLogs(target))}{/if}
  {#if target && start && hasRoomForStart}{@render button(start, jobStatus === "running", () =>
      jobs.run(target, start),
    )}{/if}
  {#if target && !isShort}
    <button
      type="button"
      class="button"
      onclick={() => session.go.open({ topologyId: "containers", id: target.id + CONTAINER })}
    >
      {problemStrings.openSubject(target.name)}
    </button>
  {/if}
  <p role="status" class={{ truncate: isShort }}>
    {#if job}<Prose text={job.message} />{/if}
  </p>
</div>

<style>
  div {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 6px;
    font-size: 12px;
  }

  /* An empty group would indent the buttons after it. */
  div:not(.short, :has(button)) {
    display: none;
  }

  .short {
    flex: none;
    flex-wrap: nowrap;
    max-inline-size: 50%;
  }

  /* The sentence of the problem needs the room. */
  @media (width < 760px) {
    .short {
      display: none;
    }
  }

  .button:not(:hover, [aria-disabled="true"]) {
    background: var(--surface);
  }
</style>
