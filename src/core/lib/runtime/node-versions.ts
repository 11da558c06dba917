/** The versions of Node. tools/checks/node-versions.test.ts checks the files that cannot import this one. */

/** The major version in `engines`. */
export const REQUIRED_NODE = 26

/**
 * The binary's Node, and a host's own Node under `--ssh`, may be as old as this. Node 26 needs libatomic, which bare machines lack
 * (docs/decisions/0002-dependencies.md). So all of src/ must run on this version.
 * It is the first long-term release of 24. In 24.0, `using` leaves some files open.
 */
export const OLDEST_NODE = '24.11'

/** `version` is as in `process.versions.node`. An empty one does not run the program. */
export function canRunProgram(version: string): boolean {
  const [major = 0, minor = 0] = version.split('.').map(Number)
  const [oldestMajor = 0, oldestMinor = 0] = OLDEST_NODE.split('.').map(Number)
  return major === oldestMajor ? minor >= oldestMinor : major > oldestMajor
}
