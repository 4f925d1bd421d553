/** The commands of the resources view. */
import type { Command, CommandContext } from "../commands/command";

export function commands({ session }: CommandContext): Command[] {
  if (session.mode !== "resources") return [];
  const onlyContainers = session.setting("boxes") !== "all";
  const group = "Resources";
  return [
    {
      id: "resources-only-containers",
      title: "Show only containers",
      group,
      isChosen: onlyContainers,
      run: () => session.go.setSetting("boxes", onlyContainers ? "all" : ""),
    },
    {
      id: "resources-all-hosts",
      title: "Zoom out to all hosts",
      group,
      isDisabled: session.setting("inside") === "",
      run: () => session.go.setSetting("inside", "", "push"),
    },
  ];
}
