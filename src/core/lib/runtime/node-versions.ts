/** The versions of Node. tools/checks/node-versions.test.ts checks the files that cannot import this one. */

/** The major version in `engines`. */
export const REQUIRED_NODE = 26

/**
 * The binary's Node, and a host's own Node under `--ssh`, may be as old as this. Node 26 needs libatomic, which bare machines lack
 * (docs/decisions/0002-dependencies.md). So all of src/ must run on this version.
 */
export const OLDEST_NODE = 24

/** `version` is as in `process.versions.node`. An empty one does not run the program. */
export function canRunProgram(version: string): boolean {
  return parseInt(version, 10) >= OLDEST_NODE
}
