<!-- The maintenance of a host, or of the workload of a container. A lost host can also be removed. -->
<script lang="ts">
  import type { Target } from "../../core/model/control";
  import { get, pathUrl } from "../../core/net/api";
  import { parseSubject } from "../../core/protocol/problems";
  import Maintenance from "./Maintenance.svelte";
  import RemoveHost from "./RemoveHost.svelte";
  import type { Writer } from "./save";
  import { projectOf } from "./settings";

  interface Props {
    writer: Writer;
    target: Target;
    /** Whether the host of the target is lost. */
    isLost: boolean;
  }
  let { writer, target, isLost }: Props = $props();

  const container = $derived(target.kind === "container" ? target.id : "");
  let workload = $state("");
  const subject = $derived(target.kind === "host" ? target.hostName : workload);
  const hosts = $derived((target.replicas ?? [target]).map(({ host }) => host));

  $effect(() => {
    if (container === "") return undefined;
    const abort = new AbortController();
    void get(pathUrl(document.baseURI, "api/containers", { name: container }), abort.signal).then(
      (response) => {
        if (response.type === "ok" && !abort.signal.aborted) workload = parseSubject(response.body);
      },
    );
    return () => abort.abort();
  });
</script>

{#if subject !== ""}
  <div>
    <Maintenance {writer} {subject} project={projectOf(workload, target.hostName)} {hosts} />
    {#if target.kind === "host" && isLost}<RemoveHost {writer} host={target.host} name={subject} />{/if}
  </div>
{/if}

<style>
  div {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 6px;
    font-size: 12px;
  }

  div:not(:has(*)) {
    display: none;
  }
</style>
