/** Texts of wall screens and frames. */

export const screenStrings = {
  live: "Live",
  connecting: "Connecting…",
  offline: "Not connected",
  past: (moment: string): string => `Recorded at ${moment}`,
  lost: (since: string): string => `No connection since ${since}`,
  lostHint: "This is the last state received. The page connects again by itself.",
  shutOut: "This screen needs a view link",
  loginEnded: "The token of this screen is no longer valid",
  loginHow:
    "Run `scope login --role view --token --expires 90d`. Then open “Share” on the full page, and paste the token to get a new link.",
  invitationHow:
    "Ask for a new invitation. Then open “Share” on the full page, and paste it to get a new link.",
  fullScreen: "Full screen",
  leave: "Leave kiosk mode",
  open: "Open in scope",
  wheelHint: "Hold Ctrl or ⌘ to zoom",
} as const;
