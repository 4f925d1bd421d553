<script lang="ts">
  import type { ChangeMarks } from "../../core/model/change-marks";
  import { foldMarks } from "../../core/overview/fold-marks";
  import { changeLayer } from "../paint/change-layer";
  import type { MapView } from "../view/map-view";
  import type { Session } from "../../core/session/session";

  interface Props {
    session: Session;
    map: MapView;
    marks: ChangeMarks;
  }
  let { session, map, marks }: Props = $props();

  // This component has no elements. The map shows the marks as long as it exists.
  $effect(() => {
    let isCurrent = true;
    void session.jobs.run(foldMarks(marks, session.folding, session.graph)).then((folded) => {
      if (isCurrent) map.setChanges(changeLayer(folded));
    });
    return () => (isCurrent = false);
  });
  $effect(() => {
    const shown = map;
    return () => shown.setChanges(null);
  });
</script>
