import type { Command, CommandContext } from "../commands/command";
import { unwatchedStrings } from "./strings";

export function commands({ session }: CommandContext): Command[] {
  return [
    {
      id: "unwatched",
      title: unwatchedStrings.command,
      group: unwatchedStrings.commandGroup,
      isDisabled: session.isPast,
      run: () => document.getElementById("unwatched")?.showPopover(),
    },
  ];
}
