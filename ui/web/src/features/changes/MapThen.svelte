<script lang="ts">
  import type { Session } from "../../core/session/session";
  import Icon from "../../core/kit/Icon.svelte";
  import { changeStrings } from "./strings";

  interface Props {
    session: Session;
    atMs: number;
    nowMs: number;
  }
  let { session, atMs, nowMs }: Props = $props();

  /** A change reaches this peer a moment after it has happened. The map must already have it. */
  const ARRIVAL_MS = 2000;

  function show(): void {
    session.go.setMoments(
      { at: new Date(Math.min(nowMs, atMs + ARRIVAL_MS)).toISOString(), compare: "" },
      "push",
    );
  }
</script>

<td>
  <button
    type="button"
    aria-label={changeStrings.showThenLabel(changeStrings.clock(atMs, nowMs))}
    onclick={show}
  >
    <Icon name="clock" size={13} />{changeStrings.showThen}
  </button>
</td>

<style>
  td {
    inline-size: 1%;
  }

  button {
    display: inline-flex;
    align-items: baseline;
    gap: 5px;
    border-radius: 3px;
    color: var(--muted);
    font-size: 12px;
    white-space: nowrap;
  }

  button :global(svg) {
    align-self: center;
  }

  button:is(:hover, :focus-visible) {
    color: var(--accent);
  }

  @container (width < 760px) {
    td {
      inline-size: auto;
      margin-inline-start: auto;
    }
  }
</style>
