/** The commands of the table. */
import type { Command, CommandContext } from "../commands/command";
import { openPopover } from "../kit/open-popover";
import { tableStrings } from "./strings";

export function commands({ session }: CommandContext): Command[] {
  return [
    {
      id: "table-columns",
      title: tableStrings.columns,
      group: tableStrings.commandGroup,
      isDisabled: session.mode !== "table" || session.screen !== "",
      run: () => openPopover("columns"),
    },
  ];
}
