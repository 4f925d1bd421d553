import type { Command, CommandContext } from "../commands/command";
import { commandStrings } from "../commands/strings";
import { unwatchedStrings } from "./strings";

export function commands({ session }: CommandContext): Command[] {
  return [
    {
      id: "unwatched",
      title: unwatchedStrings.command,
      group: commandStrings.groups.panels,
      isDisabled: session.isPast,
      run: () => document.getElementById("unwatched")?.showPopover(),
    },
  ];
}
