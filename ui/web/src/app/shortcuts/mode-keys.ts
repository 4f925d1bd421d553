import type { Mode } from "../../core/model/url";

/** The key of each mode. `g`, `t` and `r` are those of Weave Scope. */
export const MODE_KEYS: Readonly<Record<Mode, string>> = {
  map: "g",
  table: "t",
  resources: "r",
};
