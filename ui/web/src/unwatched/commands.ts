import type { Command, CommandContext } from "../commands/command";
import { commandStrings } from "../commands/strings";
import { openPopover } from "../kit/open-popover";
import { unwatchedStrings } from "./strings";

export function commands({ session }: CommandContext): Command[] {
  return [
    {
      id: "unwatched",
      title: unwatchedStrings.command,
      group: commandStrings.groups.panels,
      // The list belongs to the footer, which a screen does not have.
      isDisabled: session.isPast || session.screen !== "",
      run: () => openPopover("unwatched"),
    },
  ];
}
