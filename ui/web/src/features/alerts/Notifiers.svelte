<!-- The hosts that send notifications, each with its targets and a button for a test. -->
<script lang="ts">
  import { notice } from "../../core/kit/notice.svelte";
  import Prose from "../../core/kit/Prose.svelte";
  import { sentence } from "../../core/format";
  import { pathUrl, request } from "../../core/net/api";
  import { offersMonitoring, type Writer } from "../settings/save";
  import SettingButton from "../settings/SettingButton.svelte";
  import { settingStrings } from "../settings/strings";
  import { parseTestErrors, type Notifier } from "./alerts";
  import { alertStrings } from "./strings";

  interface Props {
    writer: Writer;
    notifiers: readonly Notifier[];
    advice: string;
    nowMs: number;
  }
  let { writer, notifiers, advice, nowMs }: Props = $props();

  const hosts = $derived([...new Map(notifiers.map((notifier) => [notifier.host, notifier])).values()]);

  async function test({ host, hostName }: Notifier): Promise<void> {
    const path = `api/hosts/${encodeURIComponent(host)}/notify/test`;
    const outcome = await request("POST", pathUrl(document.baseURI, path, {}));
    if (!outcome.ok) return notice.show(sentence(outcome.message) || settingStrings.failed, "problem");
    const errors = parseTestErrors(outcome.body);
    if (errors.length === 0) notice.show(alertStrings.testSent(hostName), "done");
    else notice.show(alertStrings.testFailed(hostName, errors), "problem");
  }
</script>

<h2>{alertStrings.told}</h2>
<section aria-label={alertStrings.told}>
  {#if advice !== ""}<p class="advice"><Prose text={advice} /></p>{/if}
  <ul>
    {#each hosts as sender (sender.host)}
      <li>
        <div class="targets">
          <b>{sender.hostName}</b>
          {#each notifiers.filter(({ host }) => host === sender.host) as notifier, i (i)}
            <p class={{ failing: notifier.isFailing || !notifier.isLive }}>
              <span class="pill">{notifier.kind}</span>
              {alertStrings.lastMessage(notifier, nowMs)}
            </p>
          {/each}
        </div>
        {#if sender.isLive && offersMonitoring(writer)}
          <SettingButton {writer} label={alertStrings.test} onclick={() => test(sender)} />
        {/if}
      </li>
    {/each}
  </ul>
  {#if hosts.length > 0}<p class="minor"><Prose text={alertStrings.secretUrls} /></p>{/if}
</section>

<style>
  h2 {
    margin-block-start: 28px;
  }

  .advice {
    color: var(--warn);
  }

  li {
    display: flex;
    align-items: start;
    gap: 6px;
    margin-block: 10px;
  }

  .targets {
    display: grid;
    flex: 1;
    gap: 4px;
  }

  .failing {
    color: var(--danger);
  }
</style>
