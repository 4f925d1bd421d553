<!-- Chooses the period of all charts and sparklines. -->
<script lang="ts">
  import { historyStrings } from "../history/strings";
  import SegmentedControl from "../kit/SegmentedControl.svelte";
  import { RANGES, type OpenCharts } from "./address";

  interface Props {
    charts: OpenCharts;
  }
  let { charts }: Props = $props();

  const choices = [...RANGES].map(([value, ms]) => ({ value, label: historyStrings.rangeName(ms) }));
</script>

<SegmentedControl
  label={historyStrings.chartRange}
  {choices}
  chosen={[charts.range]}
  onchoose={(range) => charts.setRange(range)}
/>
