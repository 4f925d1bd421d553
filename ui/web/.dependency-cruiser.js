/** Forbids import cycles between files, including imports of types. `import-order.js` checks the folders. */
export default {
  forbidden: [
    { name: "no-cycle", severity: "error", from: {}, to: { circular: true } },
    // An import that is not resolved could hide a cycle.
    { name: "not-resolved", severity: "error", from: {}, to: { path: "^\\.", couldNotResolve: true } },
  ],
  options: {
    doNotFollow: { path: "node_modules" },
    tsPreCompilationDeps: true,
  },
};
