<script lang="ts">
  import type { Session } from "../session";
  import { viewStrings } from "./strings";
  import SegmentedControl from "../kit/SegmentedControl.svelte";
  import { MODES } from "../model/url";
  import { MODE_KEYS } from "./mode-keys";

  interface Props {
    session: Session;
  }
  let { session }: Props = $props();

  const LABELS = {
    map: viewStrings.asMap,
    table: viewStrings.asTable,
    resources: viewStrings.asResources,
    honeycomb: viewStrings.asHoneycomb,
  };
  const choices = MODES.map((mode) => ({
    value: mode,
    icon: mode,
    label: LABELS[mode],
    title: `${LABELS[mode]} (${MODE_KEYS[mode]})`,
  }));
</script>

<div>
  <SegmentedControl
    label={viewStrings.showAs}
    {choices}
    chosen={[session.mode]}
    onchoose={(mode) => session.go.setMode(mode)}
  />
</div>

<style>
  div {
    display: contents;
  }

  /* The toolbar must stay in one line, because the map moves when its height changes. First, only the chosen mode keeps its name. */
  @media (width < 1400px) {
    div :global([aria-pressed="false"] span) {
      position: absolute;
      clip-path: inset(50%);
    }
  }

  @media (width < 1100px) {
    div :global(span) {
      position: absolute;
      clip-path: inset(50%);
    }
  }
</style>
