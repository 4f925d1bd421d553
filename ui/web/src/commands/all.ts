/** The commands of all parts of the page. The first map does not need them, so they are loaded after it. */
import type { Command, CommandContext, CommandSource } from "./command";

/** Each part of the page has a file `commands.ts` that exports `commands`. The bundler finds these files. */
const SOURCES = import.meta.glob<CommandSource>("../*/commands.ts", { eager: true, import: "commands" });

export function allCommands(context: CommandContext): Command[] {
  return Object.values(SOURCES).flatMap((source) => source(context));
}
