/** The options of a topology, such as "Stopped containers". */
import type { OptionGroup } from "../protocol/protocol";
import type { View } from "./url";

/** What the user can choose in a group. The empty value is the choice of none, if the group has one. */
export function optionChoices(group: OptionGroup): OptionGroup["choices"] {
  return group.noneLabel === "" ? group.choices : [{ value: "", label: group.noneLabel }, ...group.choices];
}

export function chosenValues(group: OptionGroup, { options }: View): string[] {
  const value = options[group.id] ?? group.defaultValue;
  return group.union ? value.split(",") : [value];
}

/** The value of the group after the user has chosen `value`. In a union, this adds or removes the value. */
export function afterChoosing(group: OptionGroup, view: View, value: string): string {
  if (!group.union || value === "") return value;
  const values = chosenValues(group, view);
  const next = values.includes(value) ? values.filter((other) => other !== value) : [...values, value];
  return next.filter((other) => other !== "").join(",");
}
