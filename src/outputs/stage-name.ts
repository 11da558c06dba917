/** The name of the directories in which outputs stage their files (phases/staging.ts). Those files are not the machine's own. */

const STAGE = /(?:^|\/)\.polycast-[0-9a-f]{8}(?:\/|$)/

/** Whether an entry is a staging directory. Other entries with such a name are the user's. */
export function isStage(path: string, stats: { isDirectory(): boolean; readonly mode: number | bigint }): boolean {
  return stats.isDirectory() && (Number(stats.mode) & 0o777) === 0o700 && STAGE.test(path.slice(path.lastIndexOf('/') + 1))
}

/** Whether a relative path has the name of a staging directory, or lies below such a name. */
export function isInStage(path: string): boolean {
  return STAGE.test(path)
}
