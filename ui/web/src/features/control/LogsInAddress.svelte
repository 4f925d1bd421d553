<!-- Keeps the open logs in the address. Terminals stay out of it, because a link must not run a command. -->
<script lang="ts">
  import { untrack } from "svelte";
  import type { Account } from "../account/account.svelte";
  import { visible } from "../../core/format";
  import { containerOf } from "./container-target";
  import type { Session } from "../../core/session/session";
  import type { Pane } from "./pane";
  import type { Panes } from "./panes.svelte";

  let { session, account, panes }: { session: Session; account: Account; panes: Panes } = $props();

  const textOf = ({ target }: Pane): string => [target.host, target.id, target.name].join("~");

  const logs = $derived(panes.list.filter(({ action }) => action === "logs"));
  const open = $derived(logs.map(textOf).join());
  const address = $derived(session.setting("logs"));

  /** The address that the panes have last followed or set. */
  let agreed = "";

  function follow(wanted: readonly string[]): void {
    for (const pane of logs) if (!wanted.includes(textOf(pane))) panes.close(pane.key);
    for (const text of wanted.filter((one) => !logs.map(textOf).includes(one))) {
      const [, host = "", container = "", name = ""] = /^([^~]+)~(\w[^~]*)~(.*)$/.exec(text) ?? [];
      const target = containerOf({ host, container, name: visible(name) }, session, account);
      if (target) panes.open({ action: "logs", target, command: [] });
    }
  }

  $effect(() => {
    void [address, open];
    untrack(() => {
      const isFollowing = address !== agreed;
      if (isFollowing) follow(address.split(","));
      agreed = open;
      // On a phone a log covers the page, so the back button must close it.
      if (open !== address)
        session.go.setSetting("logs", open, !isFollowing && address === "" ? "push" : "replace");
    });
  });
</script>
