<script lang="ts">
  import type { CommandContext } from "../commands/command";
  import { strings } from "../strings";
  import { viewStrings } from "./strings";
  import { afterChoosing, chosenValues, optionChoices } from "../model/options";
  import MetricChooser from "../metrics/MetricChooser.svelte";
  import type { OptionGroup } from "../model/protocol";
  import ShareTools from "../share/ShareTools.svelte";
  import { groupingName } from "./grouping-name";
  import Icon from "../kit/Icon.svelte";
  import SegmentedControl from "../kit/SegmentedControl.svelte";
  import ViewTools from "./ViewTools.svelte";

  interface Props {
    context: CommandContext;
  }
  let { context }: Props = $props();
  const { session } = $derived(context);

  /** Whether the options of the topology are visible. On narrow screens, this also applies to all other choices. */
  let isOpen = $state(false);

  /** The resources view always shows all hosts, so the choices of the topology have no effect on it. */
  const hasChoices = $derived(session.mode !== "resources");
  const groupings = $derived(
    hasChoices && session.family && session.family.subTopologies.length > 0
      ? [session.family, ...session.family.subTopologies].map((topology, i) => ({
          value: topology.id,
          label: i === 0 ? viewStrings.all : topology.name,
          title: strings.tabTitle(
            topology.name,
            session.countOf(topology),
            topology.edgeCount,
            topology.filteredCount,
          ),
          badge: String(session.countOf(topology)),
        }))
      : [],
  );

  const options = $derived(hasChoices ? (session.topology?.options ?? []) : []);
  const changed = $derived(options.filter((group) => chosen(group).join() !== group.defaultValue).length);
  /** By what the nodes are really grouped. If no node has the chosen property, there are no boxes. */
  const grouping = $derived(session.groupings.includes(session.grouping) ? session.grouping : "none");

  function chosen(group: OptionGroup): string[] {
    return chosenValues(group, session.state.view);
  }

  function choose(group: OptionGroup, value: string): void {
    session.go.setOption(group.id, afterChoosing(group, session.state.view, value));
  }

  /** Removes the name of the topology from a label: "Stopped containers" becomes "Stopped". */
  function short(label: string): string {
    const topic = ` ${session.family?.name.toLowerCase() ?? ""}`;
    return topic.length > 1 && label.toLowerCase().endsWith(topic) ? label.slice(0, -topic.length) : label;
  }

  function choices(group: OptionGroup): { value: string; label: string; title: string }[] {
    return optionChoices(group).map(({ value, label }) => ({
      value,
      label: short(label),
      title: label,
    }));
  }
</script>

<section class="toolbar" class:open={isOpen} aria-label={viewStrings.toolbar}>
  <ViewTools {session} />
  <ShareTools {context} />
  {#if groupings.length > 0}
    <div class="choices">
      <SegmentedControl
        label={viewStrings.subNav}
        choices={groupings}
        chosen={[session.topology?.id ?? ""]}
        onchoose={(id) => session.go.openTopology(id)}
      />
    </div>
  {/if}
  {#if session.hasChanges}
    <button
      type="button"
      id="changes-button"
      class="button changes"
      title={viewStrings.changesHint}
      aria-expanded={session.changesOpen}
      onclick={() => session.go.setPanel(session.changesOpen ? "" : "changes")}
      ><Icon name="changes" size={14} /><span>{viewStrings.changes}</span></button
    >
  {/if}
  <span class="space"></span>
  {#if session.groupings.length > 1 && (session.mode === "map" || session.mode === "honeycomb")}
    <label class="choices">
      <span class="label minor">{viewStrings.groupingLabel}</span>
      <select
        class="field"
        value={grouping}
        onchange={(event) => session.go.setGrouping(event.currentTarget.value)}
      >
        {#each session.groupings as value (value)}<option {value}>{groupingName(value)}</option>{/each}
      </select>
    </label>
  {/if}
  {#if session.metrics.length > 0 && session.mode === "map"}
    <div class="choices"><MetricChooser {session} /></div>
  {/if}
  {#if hasChoices}<button
      type="button"
      class="button options"
      class:unused={options.length === 0}
      aria-expanded={isOpen}
      onclick={() => (isOpen = !isOpen)}
    >
      {viewStrings.options(changed)}<Icon name={isOpen ? "up" : "chevron"} size={13} />
    </button>{/if}
  {#if isOpen && options.length > 0}<div class="choices row">
      {#each options as group (group.id)}
        <SegmentedControl
          label={group.id}
          choices={choices(group)}
          chosen={chosen(group)}
          onchoose={(value) => choose(group, value)}
        />
      {/each}
    </div>{/if}
</section>

<style>
  .toolbar {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 6px 10px;
    min-inline-size: 0;
    min-block-size: 45px;
    padding: 7px 16px;
    background: var(--surface);
    border-block-end: 1px solid var(--line);
  }

  .space {
    flex: 1;
  }

  .choices {
    display: inline-flex;
    align-items: center;
    gap: 8px;
    max-inline-size: 100%;
  }

  .row {
    flex-basis: 100%;
    flex-wrap: wrap;
    justify-content: end;
  }

  select {
    max-inline-size: 130px;
  }

  .changes[aria-expanded="true"] {
    background: var(--accent-soft);
    box-shadow: inset 0 0 0 1px var(--accent);
    color: var(--accent);
  }

  .unused {
    display: none;
  }

  @media (width < 760px) {
    .toolbar {
      column-gap: 6px;
      padding-inline: 10px;
    }

    /* On narrow screens the options would take a third of the page, so they are hidden until the user asks for them. */
    .options {
      display: inline-flex;
      margin-inline-start: auto;
    }

    .space,
    .toolbar:not(.open) .choices {
      display: none;
    }

    .choices {
      order: 1;
      flex-basis: 100%;
      justify-content: start;
    }
  }

  /* A phone has room for one line of icons. */
  @media (width < 440px) {
    .changes span {
      position: absolute;
      clip-path: inset(50%);
    }
  }

  .label {
    white-space: nowrap;
  }
</style>
