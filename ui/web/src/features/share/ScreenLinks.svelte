<!-- The link for a wall screen, and the HTML of a frame. -->
<script lang="ts">
  import { copyText } from "../../core/browser/clipboard";
  import { isLocal } from "../../core/net/login";
  import { SCREENS, type Screen } from "../../core/model/url";
  import { enterKiosk } from "../screens/kiosk";
  import type { Session } from "../../core/session/session";
  import Prose from "../../core/kit/Prose.svelte";
  import SegmentedControl from "../../core/kit/SegmentedControl.svelte";
  import { frameHtml, parsePasted, screenLink } from "./links";
  import { shareStrings } from "./strings";

  interface Props {
    session: Session;
    isHosted: boolean;
    /** The token of the read-only link. Empty if there is none. */
    token: string;
  }
  let { session, isHosted, token }: Props = $props();

  const choices = SCREENS.map((value) => ({ value, label: shareStrings[value] }));

  let screen = $state<Screen>("kiosk");
  let input = $state("");
  /** The last text that the user has tried to copy. */
  let copy = $state.raw({ text: "", isDone: false });

  const pasted = $derived(input.trim() === "" ? null : parsePasted(input));
  const link = $derived(
    screenLink(location.href, session.state.view, screen, pasted?.kind === "added" ? pasted.token : token),
  );
  const text = $derived(screen === "kiosk" ? link : frameHtml(link, shareStrings.frameTitle(session.title)));
  const origins = $derived(session.state.peer?.embedOrigins ?? []);
  const forbidden = $derived(isHosted ? shareStrings.embedHosted : shareStrings.embedForbidden);
  const how = $derived(isHosted ? shareStrings.invitationHow : shareStrings.viewLinkHow);

  async function copyAll(): Promise<void> {
    copy = { text, isDone: await copyText(text) };
  }
</script>

<div class="links">
  <SegmentedControl
    label={shareStrings.screens}
    {choices}
    chosen={[screen]}
    onchoose={(value) => (screen = value === "embed" ? value : "kiosk")}
  />
  <p>{screen === "kiosk" ? shareStrings.kioskHint : shareStrings.embedHint}</p>
  {#if screen === "embed"}
    <p class={{ problem: origins.length === 0 }}>
      <Prose text={origins.length === 0 ? forbidden : shareStrings.embedAllowed(origins)} />
    </p>
  {/if}
  <div class="line">
    <input
      class="field result"
      readonly
      aria-label={screen === "kiosk" ? shareStrings.kioskLink : shareStrings.embedCode}
      value={text}
      onfocus={(event) => event.currentTarget.select()}
    />
    <button type="button" class="button strong" aria-live="polite" onclick={copyAll}>
      {copy.text === text && copy.isDone ? shareStrings.copied : shareStrings.copy}
    </button>
    {#if screen === "kiosk"}
      <button
        type="button"
        class="button"
        title="{shareStrings.kioskStart} (k)"
        onclick={() => enterKiosk(session)}
      >
        {shareStrings.kioskStart}
      </button>
    {/if}
  </div>
  {#if copy.text === text && !copy.isDone}<p class="problem" role="alert">{shareStrings.notCopied}</p>{/if}
  {#if isLocal(location.href)}<p>{shareStrings.localAddress}</p>{/if}
  <div class="line">
    <input
      class="field"
      type="password"
      autocomplete="off"
      aria-label={shareStrings.viewLink}
      placeholder={shareStrings.viewLink}
      bind:value={input}
    />
  </div>
  <p role="status" class={{ problem: pasted && pasted.kind !== "added" }}>
    <Prose text={pasted ? shareStrings.pasted[pasted.kind] : token ? shareStrings.pasted.added : how} />
  </p>
</div>

<style>
  .links {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    justify-items: start;
    gap: 8px;
    padding-block-start: 4px;
  }

  p {
    color: var(--muted);
    font-size: 12px;
    overflow-wrap: anywhere;
  }

  .problem {
    color: var(--warn);
  }

  .line {
    display: flex;
    gap: 6px;
    inline-size: 100%;
  }

  input {
    flex: 1;
  }

  .result {
    font-family: var(--mono);
    text-overflow: ellipsis;
  }
</style>
