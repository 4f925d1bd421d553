<!-- Chooses the period of all charts and sparklines. -->
<script lang="ts">
  import { historyStrings } from "../history/strings";
  import SegmentedControl from "../../core/kit/SegmentedControl.svelte";
  import type { Session } from "../../core/session/session";
  import { rangeOf, type Ranges } from "./address";

  let { session, ranges }: { session: Session; ranges: Ranges } = $props();
</script>

<SegmentedControl
  label={historyStrings.chartRange}
  choices={ranges}
  chosen={[rangeOf(ranges, session.setting("range")).value]}
  onchoose={(range) => session.go.setSetting("range", range)}
/>
