/** The time at which the user points, by the peer's clock. All charts and sparklines show their values at this time. */
export const cursor = $state<{ atMs: number | null }>({ atMs: null });
