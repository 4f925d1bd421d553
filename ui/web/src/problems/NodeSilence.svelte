<!-- The silence of a host, or of the workload of a container. -->
<script lang="ts">
  import type { Account } from "../account.svelte";
  import type { Target } from "../control/control";
  import { parseSubject } from "./problems";
  import { get, pathUrl } from "../net/api";
  import type { Session } from "../session";
  import SilenceControl from "./SilenceControl.svelte";

  interface Props {
    session: Session;
    account: Account;
    target: Target;
  }
  let { session, account, target }: Props = $props();

  const container = $derived(target.kind === "container" ? target.id : "");
  let workload = $state("");
  const subject = $derived(target.kind === "host" ? target.hostName : workload);
  const silence = $derived(
    session.state.silences.find((it) => it.subject === subject && [target.host, ""].includes(it.host)) ??
      null,
  );

  $effect(() => {
    workload = "";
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
  <SilenceControl {session} {account} {subject} hosts={[target.host]} {silence} />
{/if}
