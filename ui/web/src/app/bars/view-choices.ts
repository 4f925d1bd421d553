/** The options of a topology in the words of the page. The API has the ids and the labels of Weave Scope. */
import type { Session } from "../../core/session/session";
import { viewStrings } from "../../core/view-strings";

/** One setting of the view. */
export interface Choice {
  label: string;
  values: readonly { value: string; label: string }[];
  chosen: string;
  /** The value of a new page. */
  usual: string;
  choose: (value: string) => void;
}

export function optionChoices(session: Session): Choice[] {
  return (session.topology?.options ?? []).map(({ id, choices, defaultValue }) => ({
    label: viewStrings.optionGroups[id] ?? id,
    values: choices.map(({ value, label }) => ({ value, label: viewStrings.optionValues[value] ?? label })),
    chosen: session.state.view.options[id] ?? defaultValue,
    usual: defaultValue,
    choose: (value) => session.go.setOption(id, value),
  }));
}
