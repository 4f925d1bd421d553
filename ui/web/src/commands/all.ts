/** The commands of all parts of the page. The first map does not need them, so they are loaded after it. */
import type { Command, CommandContext, CommandSource } from "./command";
import { groupingCommands, mapCommands, metricCommands, selectionCommands } from "./map";
import { offeredCommands } from "./offers.svelte";
import { modeCommands, panelCommands, searchCommands, topologyCommands } from "./view";

/** Other parts of the page have a file `commands.ts` that exports `commands`. The bundler finds these files. */
const PARTS = import.meta.glob<CommandSource>("../*/commands.ts", { eager: true, import: "commands" });

const SOURCES: readonly CommandSource[] = [
  modeCommands,
  topologyCommands,
  searchCommands,
  selectionCommands,
  mapCommands,
  groupingCommands,
  metricCommands,
  panelCommands,
  offeredCommands,
  ...Object.values(PARTS),
];

/** The commands for everything that needs access to the map. */
export function allCommands(context: CommandContext): Command[] {
  return context.account.isShutOut ? [] : SOURCES.flatMap((source) => source(context));
}
