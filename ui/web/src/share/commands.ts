import type { Command, CommandContext } from "../commands/command";
import { openPopover } from "../kit/open-popover";
import { viewStrings } from "../views/strings";
import { copyLink } from "./copy-link";
import { FORMATS, isPossible, saveAs, titleOf, type Format } from "./formats";

const GROUP = "Share";

export function commands(context: CommandContext): Command[] {
  // A screen has no top bar, so it has no place for the menu.
  if (context.session.screen !== "") return [];
  return [
    {
      id: "share",
      title: "Share: wall screen link, embed code",
      group: GROUP,
      words: "iframe kiosk",
      run: () => openPopover("share"),
    },
    {
      id: "copy-link",
      title: viewStrings.copyLink,
      group: GROUP,
      words: "address url",
      run: () => void copyLink(),
    },
    ...(Object.keys(FORMATS) as Format[]).map((format) => ({
      id: `save-${format}`,
      title: titleOf(format),
      group: GROUP,
      words: "export download",
      isDisabled: !isPossible(format, context.session.mode),
      run: () => saveAs(format, context),
    })),
  ];
}
