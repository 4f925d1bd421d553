<!-- The menu "View" has all choices of how the page shows a topology. -->
<script lang="ts">
  import type { CommandContext } from "../../features/commands/command";
  import Icon from "../../core/kit/Icon.svelte";
  import Popover from "../../core/kit/Popover.svelte";
  import SegmentedControl from "../../core/kit/SegmentedControl.svelte";
  import { metricStrings } from "../../map/metrics/strings";
  import { DEFAULT_GROUPING } from "../../core/model/grouping";
  import { LINE_MODES, MODES } from "../../core/model/url";
  import { groupingName } from "../../core/overview/grouping-name";
  import { MODE_KEYS } from "../shortcuts/mode-keys";
  import { viewStrings } from "../../core/view-strings";
  import { optionChoices, type Choice } from "./view-choices";

  let { context }: { context: CommandContext } = $props();

  const { session, map } = $derived(context);
  const { mode, family } = $derived(session);
  const { view } = $derived(session.state);

  const modes = MODES.map((value) => ({
    value,
    icon: value,
    label: viewStrings.modes[value],
    title: `${viewStrings.modes[value]} (${MODE_KEYS[value]})`,
  }));

  /** The resources view always shows all hosts, so these choices have no effect on it. */
  const ofNodes = $derived(mode === "resources" ? [] : [subTopology(), ...optionChoices(session), filter()]);
  const ofMap = $derived(mode === "map" ? [boxes(), fill(), lines()] : []);
  const changed = $derived([...ofNodes, ...ofMap].filter(isChanged).length);

  function isChanged({ chosen, usual }: Choice): boolean {
    return chosen !== usual;
  }

  function subTopology(): Choice {
    return {
      label: viewStrings.subNav,
      values: (family ? [family, ...family.subTopologies] : []).map((one) => ({
        value: one.id,
        label: `${one === family ? viewStrings.ungrouped : one.name} (${session.countOf(one)})`,
      })),
      chosen: view.topologyId,
      usual: family?.id ?? view.topologyId,
      choose: (id) => session.go.openTopology(id),
    };
  }

  function filter(): Choice {
    return {
      label: viewStrings.filtersLabel,
      values: [{ value: "", label: viewStrings.noFilter }, ...viewStrings.filters],
      chosen: viewStrings.filters.find(({ value }) => value === session.filterQuery)?.value ?? "",
      usual: "",
      choose: (search) => session.go.toggleFilter(search),
    };
  }

  function boxes(): Choice {
    // If no node has the chosen property, the map has no boxes.
    const shown = (grouping: string): string => (session.groupings.includes(grouping) ? grouping : "none");
    return {
      label: viewStrings.groupingLabel,
      values: session.groupings.map((value) => ({ value, label: groupingName(value) })),
      chosen: shown(session.grouping),
      usual: shown(DEFAULT_GROUPING),
      choose: (grouping) => session.go.setGrouping(grouping),
    };
  }

  function fill(): Choice {
    const metrics = [{ id: "", label: metricStrings.none }, ...session.metrics];
    return {
      label: metricStrings.fill,
      values: metrics.map(({ id, label }) => ({ value: id, label })),
      chosen: view.metricId,
      usual: "",
      choose: (id) => session.go.setMetric(id),
    };
  }

  function lines(): Choice {
    // Without edge statistics all modes look the same.
    const shown = LINE_MODES.filter((one) => one === "plain" || session.edgeStats.size > 0);
    return {
      label: viewStrings.linesLabel,
      values: shown.map((value) => ({ value, label: viewStrings.lines[value] })),
      chosen: session.lines,
      usual: "plain",
      choose: (value) => session.go.setLineMode(LINE_MODES.find((one) => one === value) ?? "plain"),
    };
  }
</script>

{#snippet rows(choices: readonly Choice[])}
  {#each choices.filter((choice) => choice.values.length > 1 || isChanged(choice)) as choice (choice.label)}
    <span class="minor" aria-hidden="true">{choice.label}</span>
    <select
      class={["field", { changed: isChanged(choice) }]}
      aria-label={choice.label}
      value={choice.chosen}
      onchange={(event) => choice.choose(event.currentTarget.value)}
    >
      {#each choice.values as { value, label } (value)}<option {value}>{label}</option>{/each}
    </select>
  {/each}
{/snippet}

<button type="button" class="bar-button opener" popovertarget="view">
  <Icon name={mode} size={15} />
  <span class="wide-only"><span class="minor">{viewStrings.view}:</span> {viewStrings.modes[mode]}</span>
  {#if changed > 0}
    <span class="count">{changed}<span class="hidden-visually"> {viewStrings.changed}</span></span>
  {/if}
  <Icon name="chevron" size={13} />
</button>
<Popover id="view" label={viewStrings.view} bar="top" width={360}>
  {#snippet children(close)}
    <div class="modes">
      <SegmentedControl
        label={viewStrings.showAs}
        choices={modes}
        chosen={[mode]}
        onchoose={(chosen) => {
          close();
          session.go.setMode(chosen);
        }}
      />
    </div>
    {#if ofNodes.length > 0}<div class="rows">{@render rows(ofNodes)}</div>{/if}
    {#if mode === "map"}
      <div class="rows drawing">
        {@render rows(ofMap)}
        <button type="button" class="button tidy" title="{viewStrings.tidy} (a)" onclick={() => map?.tidy()}>
          <Icon name="tidy" size={14} />{viewStrings.tidy}
        </button>
      </div>
    {/if}
  {/snippet}
</Popover>

<style>
  .opener {
    box-shadow: inset 0 0 0 1px var(--line-strong);
  }

  .opener .minor {
    font-size: inherit;
  }

  .count {
    min-inline-size: 18px;
    border-radius: 9px;
    background: var(--accent);
    color: var(--surface);
    font-size: 11px;
    line-height: 18px;
  }

  .modes :global(.segments) {
    display: flex;
  }

  .modes :global(button) {
    flex: 1;
    flex-direction: column;
    justify-content: center;
    gap: 2px;
    block-size: 48px;
    padding-inline: 0;
  }

  .rows {
    display: grid;
    grid-template-columns: 120px minmax(0, 1fr);
    align-items: center;
    gap: 8px 12px;
    margin-block-start: 14px;
  }

  .drawing {
    padding-block-start: 14px;
    border-block-start: 1px solid var(--line);
  }

  select {
    block-size: 28px;
  }

  .changed {
    border-color: var(--accent);
  }

  .tidy {
    grid-column: 2;
  }
</style>
