/** One line about a group, for the list of a layer. */
import { pairsAmong, type ShownGroup } from "./groups";
import { layerStrings } from "./strings";

export function summaryOf(group: ShownGroup): string {
  const hidden = group.members.length - group.shown.length;
  return [factsOf(group), hidden > 0 ? layerStrings.hidden(hidden) : ""]
    .filter((part) => part !== "")
    .join(" · ");
}

function factsOf({ kind, members, shown, talkingPairs }: ShownGroup): string {
  switch (kind) {
    // The page does not know the edges of hidden containers, so it does not count their pairs.
    case "network":
      return shown.length > 1 ? layerStrings.pairs(talkingPairs, pairsAmong(shown.length)) : "";
    case "namespace":
      return layerStrings.usedBy(members[1]?.label ?? "", members.length - 2);
    case "volume": {
      const readers = members.filter(({ isReadOnly }) => isReadOnly).length;
      return layerStrings.access(members.length - readers, readers);
    }
    default:
      return kind satisfies never;
  }
}
