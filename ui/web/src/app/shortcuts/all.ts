/** The commands of all parts of the page. The first map does not need them, so they are loaded after it. */
import { screenCommands } from "../../features/screens/commands";
import type { Command, CommandContext, CommandSource } from "../../features/commands/command";
import { mapCommands, metricCommands, selectionCommands } from "./map";
import { offeredCommands } from "../../features/commands/offers.svelte";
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
