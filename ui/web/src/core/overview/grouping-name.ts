import { GROUPINGS, labelOfGrouping, type Grouping } from "../model/grouping";
import { viewStrings } from "../view-strings";

/** The name of a grouping for the user, for example "by host". */
export function groupingName(grouping: Grouping): string {
  const known = GROUPINGS.find((one) => one === grouping);
  return known ? viewStrings.groupings[known] : viewStrings.groupingByLabel(labelOfGrouping(grouping));
}
