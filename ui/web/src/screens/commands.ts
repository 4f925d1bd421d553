import type { Command, CommandContext } from "../commands/command";
import { enterKiosk, leaveScreen } from "./kiosk";

export function commands({ session }: CommandContext): Command[] {
  const isKiosk = session.screen === "kiosk";
  return [
    {
      id: "kiosk",
      title: isKiosk ? "Leave kiosk mode" : "Start kiosk mode",
      group: "View",
      keys: ["k"],
      words: "wall screen",
      isDisabled: session.screen === "embed",
      run: () => (isKiosk ? leaveScreen(session) : enterKiosk(session)),
    },
  ];
}
