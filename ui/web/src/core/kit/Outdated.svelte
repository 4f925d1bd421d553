<svelte:options runes />

<script lang="ts">
  import { strings } from "../strings";
</script>

<!-- Shown if a part of the page cannot be loaded, for example because the peer has a newer version now. -->
<p class="caution" role="alert">{strings.scriptFailed}</p>

<style>
  p {
    position: relative;
    padding: 8px 16px;
  }
</style>
