import type { Command, CommandContext } from "../commands/command";
import { enterKiosk, leaveScreen } from "./kiosk";

export function screenCommands({ session }: CommandContext): Command[] {
  const isKiosk = session.screen === "kiosk";
  return [
    {
      title: isKiosk ? "Leave kiosk mode" : "Start kiosk mode",
      keys: ["k"],
      isDisabled: session.screen === "embed",
      run: () => (isKiosk ? leaveScreen(session) : enterKiosk(session)),
    },
  ];
}
