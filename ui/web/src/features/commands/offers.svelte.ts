/** Commands that need the state of a component. They exist while the component is on the page. */
import { onMount } from "svelte";
import type { Command } from "./command";

let offers = $state.raw<readonly (() => Command[])[]>([]);

/** Call this while a component is created. */
export function offerCommands(list: () => Command[]): void {
  onMount(() => {
    offers = [...offers, list];
    return () => (offers = offers.filter((other) => other !== list));
  });
}

export function offeredCommands(): Command[] {
  return offers.flatMap((list) => list());
}
