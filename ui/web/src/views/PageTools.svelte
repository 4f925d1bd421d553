<!-- The buttons at the end of the top bar. -->
<script lang="ts">
  import type { Account } from "../account.svelte";
  import type { Dialog } from "../commands/keyboard.svelte";
  import { PALETTE_KEYS } from "../commands/keys";
  import type { Theme } from "../theme.svelte";
  import AccountMenu from "./AccountMenu.svelte";
  import Icon from "../kit/Icon.svelte";
  import { viewStrings } from "./strings";

  interface Props {
    account: Account;
    theme: Theme;
    onopen: (dialog: Dialog) => void;
  }
  let { account, theme, onopen }: Props = $props();
</script>

<AccountMenu {account} />
<button
  type="button"
  class="icon-button"
  aria-label={viewStrings.commands}
  title="{viewStrings.commands} ({PALETTE_KEYS})"
  aria-keyshortcuts="Control+K Meta+K"
  onclick={() => onopen("palette")}
>
  <Icon name="command" />
</button>
<button
  type="button"
  class="icon-button"
  aria-label={theme.name === "dark" ? viewStrings.themeToLight : viewStrings.themeToDark}
  title={theme.name === "dark" ? viewStrings.themeToLight : viewStrings.themeToDark}
  onclick={() => theme.darkness.toggle()}
>
  <Icon name={theme.name === "dark" ? "sun" : "moon"} />
</button>
<button
  type="button"
  class="icon-button"
  aria-label={viewStrings.help}
  title="{viewStrings.help} (?)"
  onclick={() => onopen("help")}
>
  <Icon name="help" />
</button>
