<!-- The menu "View" has all choices of how the page shows a topology. -->
<script lang="ts">
  import type { ComponentProps } from "svelte";
  import type { CommandContext } from "../commands/command";
  import Icon from "../kit/Icon.svelte";
  import Popover from "../kit/Popover.svelte";
  import SegmentedControl from "../kit/SegmentedControl.svelte";
  import { metricStrings } from "../metrics/strings";
  import { DEFAULT_GROUPING } from "../overview/grouping";
  import { afterChoosing, chosenValues, optionChoices } from "../model/options";
  import { LINE_MODES, MODES } from "../model/url";
  import { strings } from "../strings";
  import { groupingName } from "../overview/grouping-name";
  import { MODE_KEYS } from "./mode-keys";
  import { viewStrings } from "./strings";

  let { context }: { context: CommandContext } = $props();

  /** `isChanged` says whether the choice differs from the default. */
  type Row = ComponentProps<typeof SegmentedControl<string>> & { isChanged: boolean };

  const { session, map } = $derived(context);
  const { mode, family, topology } = $derived(session);
  const { view } = $derived(session.state);

  const modes = MODES.map((value) => ({
    value,
    icon: value,
    label: viewStrings.modes[value],
    title: `${viewStrings.modes[value]} (${MODE_KEYS[value]})`,
  }));

  /** The resources view always shows all hosts, so these choices have no effect on it. */
  const nodeRows = $derived(mode === "resources" ? [] : [...subTopologyRows(), ...optionRows(), filterRow()]);
  const mapRows = $derived(mode === "map" ? [fillRow(), linesRow()].filter(hasChoice) : []);
  const hasBoxes = $derived(session.groupings.length > 1 && mode === "map");
  const changed = $derived(
    [...nodeRows, ...mapRows].filter(({ isChanged }) => isChanged).length +
      Number(hasBoxes && session.grouping !== DEFAULT_GROUPING),
  );

  function hasChoice({ choices, isChanged }: Row): boolean {
    return choices.length > 1 || isChanged;
  }

  function subTopologyRows(): Row[] {
    const all = family ? [family, ...family.subTopologies] : [];
    const row: Row = {
      label: viewStrings.subNav,
      choices: all.map((one) => ({
        value: one.id,
        label: one === family ? viewStrings.all : one.name,
        title: strings.tabTitle(one.name, session.countOf(one), one.edgeCount, one.filteredCount),
        badge: String(session.countOf(one)),
      })),
      chosen: [view.topologyId],
      isChanged: topology !== family,
      onchoose: (id) => session.go.openTopology(id),
    };
    return [row].filter(hasChoice);
  }

  function optionRows(): Row[] {
    return (topology?.options ?? []).map((group) => ({
      label: viewStrings.optionGroups[group.id] ?? group.id,
      choices: optionChoices(group).map(({ value, label }) => ({
        value,
        label: viewStrings.optionValues[value] ?? short(label),
        title: label,
      })),
      chosen: chosenValues(group, view),
      isChanged: chosenValues(group, view).join() !== group.defaultValue,
      onchoose: (value) => session.go.setOption(group.id, afterChoosing(group, view, value)),
    }));
  }

  /** Removes the name of the topology from a label: "Stopped containers" becomes "Stopped". */
  function short(label: string): string {
    const topic = ` ${family?.name.toLowerCase() ?? ""}`;
    return topic.length > 1 && label.toLowerCase().endsWith(topic) ? label.slice(0, -topic.length) : label;
  }

  function filterRow(): Row {
    return {
      label: viewStrings.filtersLabel,
      choices: viewStrings.filters,
      chosen: [session.filterQuery],
      isChanged: viewStrings.filters.some(({ value }) => value === session.filterQuery),
      onchoose: (search) => session.go.toggleFilter(search),
    };
  }

  function fillRow(): Row {
    const metrics = [{ id: "", label: metricStrings.none }, ...session.metrics];
    return {
      label: metricStrings.fill,
      choices: metrics.map(({ id, label }) => ({ value: id, label })),
      chosen: [view.metricId],
      isChanged: view.metricId !== "",
      onchoose: (id) => session.go.setMetric(id),
      onpreview: (id) => (session.previewedMetricId = id),
    };
  }

  function linesRow(): Row {
    // Without edge statistics all modes look the same.
    const shown = LINE_MODES.filter((lines) => lines === "plain" || session.edgeStats.size > 0);
    return {
      label: viewStrings.linesLabel,
      choices: shown.map((value) => ({
        value,
        label: viewStrings.lines[value],
        title: viewStrings.linesHint,
      })),
      chosen: [session.lines],
      isChanged: session.lines !== "plain",
      onchoose: (value) => session.go.setLineMode(LINE_MODES.find((one) => one === value) ?? "plain"),
    };
  }
</script>

{#snippet rows(list: readonly Row[])}
  {#each list as row (row.label)}
    <span class="name minor" aria-hidden="true">{row.label}</span>
    <SegmentedControl {...row} />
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
<Popover
  id="view"
  label={viewStrings.view}
  bar="top"
  width={480}
  onchange={() => (session.previewedMetricId = null)}
>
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
    {#if nodeRows.length > 0}<div class="rows">{@render rows(nodeRows)}</div>{/if}
    {#if mode === "map"}
      <div class="rows drawing">
        {#if hasBoxes}
          <label class="name minor" for="boxes">{viewStrings.groupingLabel}</label>
          <!-- If no node has the chosen property, the map has no boxes. -->
          <select
            id="boxes"
            class="field"
            value={session.groupings.includes(session.grouping) ? session.grouping : "none"}
            onchange={(event) => session.go.setGrouping(event.currentTarget.value)}
          >
            {#each session.groupings as value (value)}<option {value}>{groupingName(value)}</option>{/each}
          </select>
        {/if}
        {@render rows(mapRows)}
        <button type="button" class="button tidy" title="{viewStrings.tidy} (a)" onclick={() => map?.tidy()}
          ><Icon name="tidy" size={14} />{viewStrings.tidy}</button
        >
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
    grid-template-columns: minmax(64px, max-content) minmax(0, 1fr);
    place-items: start;
    gap: 8px 12px;
    margin-block-start: 14px;
  }

  .drawing {
    padding-block-start: 14px;
    border-block-start: 1px solid var(--line);
  }

  .name {
    line-height: 28px;
  }

  .name::first-letter {
    text-transform: uppercase;
  }

  select {
    max-inline-size: 100%;
    block-size: 28px;
  }

  .tidy {
    grid-column: 2;
  }
</style>
