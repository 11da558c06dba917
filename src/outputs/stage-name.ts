/** The name of the directories in which outputs stage their files (phases/staging.ts). Those files are not the machine's own. */

const STAGE = /(?:^|\/)\.polycast-[0-9a-f]{8}(?:\/|$)/

/** Whether a relative path is a staging directory, or lies in one. */
export function isInStage(path: string): boolean {
  return STAGE.test(path)
}
