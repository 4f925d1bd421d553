/** The texts of the shared components. */
export const kitStrings = {
  copy: (what: string): string => `Copy ${what}`,
  copied: "Copied",
  copyFailed: "The browser does not allow copying",
  more: (rows: number): string => `Show ${rows} more`,
  less: "Show less",
};
