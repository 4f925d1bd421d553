<!-- A button that shows only an icon. A parent can set the size of the button with `--icon-button`. -->
<script lang="ts">
  import type { HTMLButtonAttributes } from "svelte/elements";
  import Icon from "./Icon.svelte";
  import type { IconName } from "./icons";

  interface Props extends HTMLButtonAttributes {
    icon: IconName;
    /** The name of the button, which is also its tooltip. */
    label: string;
    /** The keyboard shortcut, for the tooltip. */
    keys?: string | undefined;
    /** Size of the icon, in pixels. */
    size?: number;
    /** Whether the button fits into a line of text. */
    small?: boolean;
  }
  let { icon, label, keys, small = false, size = small ? 13 : 16, ...rest }: Props = $props();
</script>

<button
  type="button"
  aria-label={label}
  title={keys ? `${label} (${keys})` : label}
  {...rest}
  class={["icon-button", { small }, rest.class]}
>
  <Icon name={icon} {size} />
</button>
