<!-- The buttons at the end of the top bar. -->
<script lang="ts">
  import type { Account } from "../account.svelte";
  import type { Dialog } from "../commands/keyboard.svelte";
  import { PALETTE_KEYS } from "../commands/keys";
  import type { Theme } from "../theme.svelte";
  import AccountMenu from "./AccountMenu.svelte";
  import IconButton from "../kit/IconButton.svelte";
  import { viewStrings } from "./strings";

  interface Props {
    account: Account;
    theme: Theme;
    onopen: (dialog: Dialog) => void;
  }
  let { account, theme, onopen }: Props = $props();
</script>

<AccountMenu {account} />
<IconButton
  icon="command"
  label={viewStrings.commands}
  keys={PALETTE_KEYS}
  aria-keyshortcuts="Control+K Meta+K"
  onclick={() => onopen("palette")}
/>
<IconButton
  icon={theme.name === "dark" ? "sun" : "moon"}
  label={theme.name === "dark" ? viewStrings.themeToLight : viewStrings.themeToDark}
  onclick={() => theme.darkness.toggle()}
/>
<IconButton icon="help" label={viewStrings.help} keys="?" onclick={() => onopen("help")} />
