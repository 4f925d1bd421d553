<script lang="ts">
  import { tick, untrack } from "svelte";
  import { actionStrings } from "./action-strings";
  import {
    desiredReplicas,
    isPaneAction,
    parseActions,
    refusals,
    splitCommand,
    type Action,
    type Change,
    type Target,
  } from "../../core/model/control";
  import { targetKey, type Pane } from "./pane";
  import { sentence } from "../../core/format";
  import { get, messageOf, poll } from "../../core/net/api";
  import { actionsUrl } from "../../core/net/control";
  import Prose from "../../core/kit/Prose.svelte";
  import type { Jobs } from "./jobs.svelte";

  interface Props {
    target: Target;
    jobs: Jobs;
    /** The names of the nodes that use the target. */
    clients: readonly string[];
    /** Increases with each login and logout. */
    epoch: number;
    /** Whether no more panes can be opened. */
    isFull: boolean;
    onopen: (pane: Pane) => void;
  }
  let { target, jobs, clients, epoch, isFull, onopen }: Props = $props();

  const ACTIONS_INTERVAL_MS = 3000;
  const SIGNALS = ["TERM", "KILL", "INT", "HUP", "QUIT", "USR1", "USR2", "STOP", "CONT"];
  /** The peer refuses more. */
  const REPLICAS_MAX = 10_000;
  const SHELLS = ["bash", "zsh", "sh"];
  /** These changes can interrupt clients. So they need a confirmation, which names the clients. */
  const DISRUPTIVE: readonly Change[] = ["stop", "restart", "pause", "kill", "signal", "delete"];

  /** People seldom need these, and could click them by mistake. */
  const IN_MENU: readonly Action["id"][] = ["pause", "kill"];

  type Question =
    { type: "menu" } | { type: "command" } | { type: "confirm"; action: Action & { id: Change } };

  let actions = $state.raw<readonly Action[]>([]);
  /** Why the list of actions could not be loaded. Empty if there is no problem. */
  let problem = $state("");
  /** What the user has to answer before the action starts. */
  let question = $state.raw<Question | null>(null);
  let command = $state("");
  let signal = $state("TERM");
  let replicas = $state<number | null>(null);
  let section = $state<HTMLElement>();

  const job = $derived(jobs.of(target));
  const isBusy = $derived(job?.status === "running");
  const key = $derived(targetKey(target));
  const inMenu = $derived(actions.filter(({ id }) => IN_MENU.includes(id)));
  const refused = $derived(refusals(actions));

  // Requests the actions again after each change, because other actions are possible then.
  $effect(() => {
    void [key, epoch, job?.status];
    return untrack(watch);
  });
  $effect(() => {
    void key;
    actions = [];
    problem = "";
    question = null;
  });
  // The new details of the container show whether a slow change is complete.
  $effect(() => {
    const current = target;
    untrack(() => jobs.update(current));
  });

  function watch(): () => void {
    const url = actionsUrl(document.baseURI, target);
    return poll(ACTIONS_INTERVAL_MS, async (aborted) => {
      const response = await get(url, aborted);
      if (aborted.aborted) return;
      if (response.type === "ok")
        actions = parseActions(response.body).filter(({ id }) => target.onlyActions?.includes(id) ?? true);
      if (response.type === "missing") actions = [];
      problem = response.type === "failed" ? messageOf(response.body) : "";
    });
  }

  function choose(action: Action): void {
    if (!action.isAllowed) return;
    const { id } = action;
    if (isPaneAction(id)) onopen({ action: id, target, command: [] });
    else if (isBusy) return;
    else if (action.needsConfirmation || DISRUPTIVE.includes(id))
      ask({ type: "confirm", action: { ...action, id } });
    else void jobs.run(target, { ...action, id });
  }

  function ask(next: Question): void {
    signal = next.type === "confirm" && next.action.id === "kill" ? "KILL" : "TERM";
    replicas = desiredReplicas(target);
    question = next;
  }

  function answer(event: SubmitEvent): void {
    event.preventDefault();
    if (question?.type === "command") void openTerminal(splitCommand(command));
    if (question?.type !== "confirm") return;
    const { action } = question;
    if (action.id === "scale") void jobs.run(target, action, { replicas: String(replicas) });
    else void jobs.run(target, action, sendsSignal(action.id) ? { signal } : {});
    void close();
  }

  /** Without a command, the host opens the shell of the container's user. */
  async function openTerminal(words: readonly string[]): Promise<void> {
    await close();
    onopen({ action: "exec", target, command: words });
  }

  /** Shows the buttons again. The button that opened the question gets the focus. */
  async function close(): Promise<void> {
    const id =
      question?.type === "confirm" ? question.action.id : question?.type === "menu" ? "pause" : "exec";
    question = null;
    await tick();
    section?.querySelector<HTMLElement>(`[data-action~="${id}"]`)?.focus();
  }

  function isOff(action: Action): boolean {
    return !action.isAllowed || (opensPane(action) ? isFull : isBusy);
  }

  function opensPane({ id }: Action): boolean {
    return isPaneAction(id);
  }

  function sendsSignal(change: Change): boolean {
    return change === "kill" || change === "signal";
  }

  function onkeydown(event: KeyboardEvent): void {
    if (event.key !== "Escape") return;
    event.stopPropagation();
    void close();
  }

  function focus(element: HTMLElement): void {
    element.focus();
  }
</script>

{#snippet button(action: Action)}
  <button
    type="button"
    class="button"
    data-action={action.id}
    aria-disabled={isOff(action)}
    title={action.isAllowed ? undefined : action.reason}
    onclick={() => choose(action)}
  >
    {action.label}
  </button>
{/snippet}

{#if actions.length > 0 || problem !== ""}
  <section aria-label={actionStrings.actions} bind:this={section}>
    {#if question}
      <!-- svelte-ignore a11y_no_noninteractive_element_interactions (Escape cancels, wherever the focus is in the form) -->
      <form onsubmit={answer} {onkeydown}>
        {#if question.type === "command"}
          <div class="shells" role="group" aria-label={actionStrings.actionShells}>
            <button type="button" class="button" onclick={() => openTerminal([])}>
              {actionStrings.actionOwnShell}
            </button>
            {#each SHELLS as shell (shell)}
              <button type="button" class="button" onclick={() => openTerminal([shell])}>{shell}</button>
            {/each}
          </div>
          <input
            class="field"
            type="text"
            aria-label={actionStrings.actionCommand}
            placeholder={actionStrings.actionCommandHint}
            spellcheck="false"
            autocomplete="off"
            autocapitalize="off"
            bind:value={command}
            {@attach focus}
          />
          <button type="submit" class="button strong">{actionStrings.actionRun}</button>
        {:else if question.type === "menu"}
          {#each inMenu as action (action.id)}{@render button(action)}{/each}
        {:else}
          {const { id, label } = $derived(question.action)}
          <p id="question">
            {actionStrings.confirm[id](target.name)}
            {#if DISRUPTIVE.includes(id)}{actionStrings.clients(clients)}{/if}
          </p>
          {#if sendsSignal(id)}
            <select
              class="field"
              aria-label={actionStrings.actionSignal}
              aria-describedby="question"
              bind:value={signal}
            >
              {#each SIGNALS as name (name)}<option>{name}</option>{/each}
            </select>
          {:else if id === "scale"}
            <input
              class="field"
              type="number"
              required
              min="0"
              max={REPLICAS_MAX}
              aria-label={actionStrings.actionReplicas}
              aria-describedby="question"
              bind:value={replicas}
              {@attach focus}
            />
          {/if}
          <button type="submit" class="button danger">
            {sendsSignal(id) ? actionStrings.actionSend : label}
          </button>
        {/if}
        <!-- The cancel button gets the focus. So a container is not stopped or removed if somebody holds the enter key down. -->
        <button
          type="button"
          class="button"
          aria-describedby={question.type === "confirm" ? "question" : undefined}
          onclick={close}
          {@attach (question.type === "confirm"
            ? question.action.id !== "scale"
            : question.type === "menu") && ((cancel) => focus(cancel))}
        >
          {actionStrings.actionCancel}
        </button>
      </form>
    {:else}
      {#each [actions.filter(opensPane), actions.filter((action) => !opensPane(action) && !inMenu.includes(action))] as group, i (i)}
        <div class="buttons">
          {#each group as action (action.id)}
            <span class={{ pair: action.id === "exec" && !isOff(action) }}>
              {@render button(action)}{#if action.id === "exec" && !isOff(action)}<button
                  type="button"
                  class="button"
                  aria-label={actionStrings.actionPlus}
                  title={actionStrings.actionPlus}
                  onclick={() => ask({ type: "command" })}
                >
                  …
                </button>{/if}
            </span>
          {/each}
          {#if i > 0 && inMenu.length > 0}
            <button
              type="button"
              class="button"
              data-action={IN_MENU.join(" ")}
              onclick={() => ask({ type: "menu" })}
            >
              {actionStrings.actionMore}
            </button>
          {/if}
        </div>
      {/each}
    {/if}
    <p class="result {job?.status ?? ''}" role="status">
      {#if job && !question}<Prose text={job.message} />{/if}
    </p>
    {#if problem !== ""}<p class="failed"><Prose text={sentence(problem)} /></p>{/if}
    {#if isFull}<p class="reason">{actionStrings.actionsFull}</p>{/if}
    {#each refused as { reason, labels } (reason)}
      <p class="reason">
        <Prose
          text={labels.length === actions.length
            ? sentence(reason)
            : actionStrings.actionForbidden(labels, reason)}
        />
      </p>
    {/each}
  </section>
{/if}

<style>
  /* Both groups of buttons are in one line if the panel is wide enough. */
  section {
    display: flex;
    flex-wrap: wrap;
    gap: 6px 14px;
  }

  section > :not(.buttons) {
    flex-basis: 100%;
  }

  .buttons .button {
    padding-inline: 8px;
  }

  .buttons,
  .shells,
  form {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 6px;
  }

  .buttons:empty {
    display: none;
  }

  .pair {
    display: inline-flex;
    gap: 1px;
  }

  .pair .button:first-child {
    border-start-end-radius: 0;
    border-end-end-radius: 0;
  }

  .pair .button:last-child {
    padding-inline: 7px;
    border-start-start-radius: 0;
    border-end-start-radius: 0;
  }

  p {
    font-size: 12px;
    overflow-wrap: anywhere;
  }

  form p,
  .shells {
    flex-basis: 100%;
  }

  input {
    flex: 1;
    min-inline-size: 120px;
    font-family: var(--mono);
  }

  .result:empty {
    display: none;
  }

  .reason,
  .running,
  .slow {
    color: var(--muted);
  }

  .done {
    color: var(--ok);
  }

  .failed {
    color: var(--warn);
  }
</style>
