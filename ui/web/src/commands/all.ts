/** The commands of all parts of the page. The first map does not need them, so they are loaded after it. */
import { screenCommands } from "../screens/commands";
import type { Command, CommandContext, CommandSource } from "./command";
import { mapCommands, metricCommands, selectionCommands } from "./map";
import { offeredCommands } from "./offers.svelte";
import { modeCommands, panelCommands, searchCommands } from "./view";

const SOURCES: readonly CommandSource[] = [
  modeCommands,
  searchCommands,
  selectionCommands,
  mapCommands,
  metricCommands,
  panelCommands,
  offeredCommands,
  screenCommands,
];

/** The commands for everything that needs access to the map. */
export function allCommands(context: CommandContext): Command[] {
  return context.account.isShutOut ? [] : SOURCES.flatMap((source) => source(context));
}
