<script lang="ts">
  import type { Command } from "../../features/commands/command";
  import { keyLabel } from "./keys";
  import type { Preference } from "../../core/browser/preference.svelte";
  import { strings } from "../../core/strings";
  import type { Theme } from "../../map/appearance/theme.svelte";
  import { helpStrings } from "./help-strings";
  import { widthOf } from "../../map/appearance/edge-style";
  import { outlineOf } from "../../map/appearance/shapes";
  import IconButton from "../../core/kit/IconButton.svelte";
  import NodeIcon from "../../map/appearance/NodeIcon.svelte";

  interface Props {
    /** Whether a service hosts the page. Then it has no terminals. */
    isHosted: boolean;
    commands: readonly Command[];
    theme: Theme;
    singleKeys: Preference;
    show: (dialog: HTMLDialogElement) => void;
    onclose: () => void;
  }
  let { isHosted, commands, theme, singleKeys, show, onclose }: Props = $props();

  const LEGENDS = ["connections", "traffic", "requests"] as const;

  const settings = $derived([
    { title: helpStrings.settings.dark, preference: theme.darkness },
    { title: helpStrings.settings.contrast, preference: theme.contrast },
    { title: helpStrings.settings.motion, preference: theme.stillness },
    { title: helpStrings.settings.keys, preference: singleKeys },
  ]);

  /** If two views use a key for similar commands, it is listed once. */
  const keys = $derived(
    [
      ...commands.map((command) => [keyLabel(command, singleKeys.isOn), command.title]),
      ...helpStrings.keys,
      ...(isHosted ? [] : helpStrings.terminalKeys),
    ].filter(([key], i, all) => key !== "" && all.findIndex(([other]) => other === key) === i),
  );
</script>

<dialog aria-labelledby="help-title" {@attach show}>
  <div class="body">
    <header>
      <h2 id="help-title">{helpStrings.helpTitle}</h2>
      <IconButton icon="close" label={strings.close} onclick={onclose} />
    </header>
    <div class="settings" role="group" aria-label={helpStrings.helpSettings}>
      {#each settings as { title, preference } (title)}
        <label>
          <input type="checkbox" checked={preference.isOn} onchange={() => preference.toggle()} />{title}
        </label>
      {/each}
    </div>
    <div class="columns">
      <section class="keys">
        <h3>{helpStrings.helpKeys}</h3>
        <dl>
          {#each keys as [key, what] (key)}<div>
              <dt><kbd>{key}</kbd></dt>
              <dd>{what}</dd>
            </div>{/each}
        </dl>
      </section>
      <section>
        <h3>{helpStrings.helpSearch}</h3>
        <dl>
          {#each helpStrings.searches as [query, what] (query)}<dt><kbd>{query}</kbd></dt>
            <dd>{what}</dd>{/each}
        </dl>
      </section>
    </div>
    <h3>{helpStrings.helpMap}</h3>
    <ul>
      {#each helpStrings.shapes as [shape, what] (shape)}
        <li><NodeIcon outline={outlineOf(shape)} size={22} />{what}</li>
      {/each}
    </ul>
    <p>{helpStrings.shapeNote}</p>
    <h3>{helpStrings.helpLines}</h3>
    <ul>
      {#each LEGENDS as kind (kind)}
        <li class="legend">
          {#each helpStrings.lineSteps[kind] as step, i (step)}
            <svg width="26" height="10" viewBox="0 0 26 10" aria-hidden="true" focusable="false">
              <line x1="1" y1="5" x2="25" y2="5" stroke-width={widthOf(i + 1, 1)} />
            </svg>{step}
          {/each}
          <span>{helpStrings.lineLegend[kind]}</span>
        </li>
      {/each}
    </ul>
    <p>{helpStrings.helpLinesNote}</p>
  </div>
</dialog>

<style>
  dialog {
    inline-size: min(980px, 92vw);
  }

  .body {
    padding: 18px 22px 22px;
  }

  header {
    display: flex;
    align-items: center;
    justify-content: space-between;
  }

  h2 {
    font-size: 16px;
  }

  h3 {
    margin: 16px 0 8px;
    color: var(--muted);
    font-size: 12px;
    font-weight: 550;
  }

  .settings {
    display: flex;
    flex-wrap: wrap;
    gap: 0 20px;
    margin-block-start: 8px;
    padding: 4px 12px;
    border-radius: var(--radius);
    background: var(--surface-2);
  }

  label {
    display: flex;
    align-items: center;
    gap: 7px;
    min-block-size: 30px;
    cursor: pointer;
  }

  .columns {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(240px, 1fr));
    gap: 0 28px;
  }

  dl {
    display: grid;
    grid-template-columns: max-content 1fr;
    gap: 7px 12px;
  }

  @media (width >= 1000px) {
    .columns {
      grid-template-columns: 3fr 2fr;
    }
  }

  .keys dl {
    display: block;
    columns: 240px;
  }

  .keys div {
    display: grid;
    grid-template-columns: 64px 1fr;
    gap: 10px;
    padding-block-end: 7px;
    break-inside: avoid;
  }

  dd {
    color: var(--muted);
  }

  kbd {
    font-size: 12px;
    white-space: nowrap;
  }

  ul {
    display: flex;
    flex-wrap: wrap;
    gap: 8px 18px;
  }

  li {
    display: flex;
    align-items: center;
    gap: 7px;
  }

  line {
    stroke: var(--muted);
  }

  .legend {
    flex-wrap: wrap;
  }

  .legend span {
    color: var(--muted);
  }

  p {
    margin: 12px 0 0;
    color: var(--muted);
  }
</style>
