/**
 * The history of one destination: the folders that the agent made, the deliveries that wait, and each switch of the link
 * (docs/specs/18-releases.md). It is plain data; release-layout.ts reads and writes its file.
 */
import { parseJson } from '../../../core/lib/unknown-values.ts'
import type { PlacedFiles } from '../../../outputs/placing.ts'
import { lazySchema } from '../../schemas/lazy-schema.ts'
import type { LazySchema } from '../../schemas/lazy-schema.ts'
import type { HookResult } from './hook-result.ts'

/** A folder below `releases` that the agent made, or is about to make. */
export interface Folder {
  readonly name: string
  readonly contentId: string
  /** The ordered rights and the name of a single file, as text. The same content in another form gets another folder. */
  readonly form: string
  /** False while it is written for the first time, and from the moment that its removal begins. */
  isWhole: boolean
  /** The number of its files and links, if the history at the destination has it. */
  files?: number
  /** How many of them were missing when the node last switched away from it. Its hooks or its program have removed those. */
  missingWhenLeft?: number
  /**
   * The paths that its hooks have left without their executable bit, or as a link that leads nowhere. These are no damage. Undefined if
   * they are unknown: they were not noted, or are too many.
   */
  alteredByHooks?: string[]
  /** It has been in use, and a later run of its hook `before` has failed or was cut off. An undo has to run that hook again. */
  isHalfBuilt?: boolean
  /** The paths that have become shared since the folder was made. It may have files of its own there. */
  shared?: string[]
  /** `current` has never led to it, so no application has written there. */
  isUnused?: boolean
  /** When its content was last written, in milliseconds since 1970. */
  writtenAt?: number
}

/** A delivery that waits for its switch. */
export interface Staged {
  readonly deliveryId: string
  readonly folder: string
  isWritten: boolean
  files?: PlacedFiles
  /** The members that wait for the switch. There are several if they share the destination. */
  members?: string[]
}

/** One change of `current`. */
export interface Switch {
  readonly deliveryId: string
  /** For an undo: the delivery that it takes back. */
  readonly undoes?: string
  /** The text of the link before; none where there was no link. */
  readonly from?: string
  /** The text of the new link. */
  readonly to: string
  /** `switching` and `returning` are under way. `undone` was `done` until an undo took it back. */
  state: 'switching' | 'returning' | 'done' | 'rolled-back' | 'undone'
  readonly hookName?: string
  /** How often the end of the agent has interrupted the present state. */
  interruptions: number
  /** The number of releases to keep from this switch on. */
  readonly keep: number
  readonly files?: PlacedFiles
  hook?: HookResult
  rollbackHook?: HookResult
  /** The member that has made it. */
  member?: string
}

/** All lists have their oldest entry first. */
export interface History {
  readonly version: 1
  folders: Folder[]
  staged: Staged[]
  switches: Switch[]
  /** Sentences about rescued files, until a receipt has them. */
  untold?: string[]
}

/** How many deliveries may wait at one destination. Beyond that, the oldest loses its folder. */
export const MAX_STAGED = 16
/** How many switches an undo can still take back. Beyond that, the oldest is forgotten. */
const MAX_STANDING = 100
/** The latest switches of any kind are remembered, so that a repeated call gets the same answer. */
const MAX_RECENT = 32
/** The latest switches keep the output of their hooks. */
const MAX_WITH_OUTPUT = 8
/** Beyond this, the oldest sentence about rescued files is only in the log. */
const MAX_UNTOLD = 8

export function emptyHistory(): History {
  return { version: 1, folders: [], staged: [], switches: [] }
}

/** The name of a folder's single file; empty if the content is a directory. */
export function fileOf({ form }: Folder): string {
  return ((parseJson(form) ?? {}) as { file?: string }).file ?? ''
}

export function noteUntold(history: History, sentence: string): void {
  history.untold = [...(history.untold ?? []), sentence].slice(-MAX_UNTOLD)
}

/** The deliveries that switched and were not taken back, oldest first. */
export function standingOf({ switches }: History): Switch[] {
  return switches.filter(({ state, undoes }) => state === 'done' && undoes === undefined)
}

/** The number of releases to keep, as the last switch that succeeded ordered it. */
export function keepOf({ switches }: History): number {
  return switches.findLast(({ state }) => state === 'done')?.keep ?? 0
}

/** The switch that was begun and has not ended. Only the latest one can be. */
export function unfinishedOf({ switches }: History): Switch | undefined {
  const last = switches.at(-1)
  return last?.state === 'switching' || last?.state === 'returning' ? last : undefined
}

export function switchOf({ switches }: History, deliveryId: string): Switch | undefined {
  return switches.find((one) => one.deliveryId === deliveryId)
}

/** Marks as undone the switches that an undo skips when it goes back to the link text `to`. */
export function markUndone(history: History, to: string): void {
  const standing = standingOf(history)
  const arrived = standing.findLastIndex((one) => one.to === to)
  const first = arrived >= 0 ? arrived + 1 : standing.findLastIndex(({ from }) => from === to)
  if (first >= 0) for (const one of standing.slice(first)) one.state = 'undone'
}

/** Takes a delivery off the list of those that wait. */
export function unstage(history: History, deliveryId: string): void {
  history.staged = history.staged.filter((one) => one.deliveryId !== deliveryId)
}

/** Adds a switch, and forgets the switches beyond the limits. */
export function addSwitch(history: History, next: Switch): void {
  history.switches.push(next)
  // A delivery of the content that is already in use does not count. Otherwise many of them would push the previous release out of the
  // history.
  const changes = standingOf(history).filter(({ from, to }) => from !== to)
  const kept = new Set([...changes.slice(-MAX_STANDING), ...history.switches.slice(-MAX_RECENT)])
  history.switches = history.switches.filter((one) => kept.has(one))
  for (const { hook, rollbackHook } of history.switches.slice(0, -MAX_WITH_OUTPUT))
    for (const result of [hook, rollbackHook]) if (result !== undefined) result.output = ''
}

/**
 * Checks a history that was read. Folders are removed by these names, so each must be one plain name of the agent's pattern.
 * Files are moved by the shared paths, so those must not lead out of their folder.
 */
export const historySchema: LazySchema<History> = lazySchema((z) => {
  const count = z.number().int().min(0)
  const folder = z.string().regex(/^[0-9a-f]{1,12}(-\d+)?$/)
  const left = z.object({ count, paths: z.array(z.string()) }).optional()
  const files = z
    .object({ written: count, unchanged: count, removed: count, changedHere: count, left, writtenBy: z.string().optional() })
    .optional()
  const hook = z
    .object({
      name: z.string(),
      exitCode: z.number().optional(),
      signal: z.string().optional(),
      output: z.string(),
      durationMs: z.number(),
      problem: z.string().optional(),
    })
    .optional()
  return z.object({
    version: z.literal(1),
    folders: z.array(
      z.object({
        name: folder,
        contentId: z.string(),
        form: z.string(),
        isWhole: z.boolean(),
        files: count.optional(),
        missingWhenLeft: count.optional(),
        alteredByHooks: z.array(z.string()).optional(),
        isHalfBuilt: z.boolean().optional(),
        isUnused: z.boolean().optional(),
        writtenAt: z.number().optional(),
        shared: z.array(z.string().refine((path) => !path.split('/').includes('..'))).optional(),
      }),
    ),
    untold: z.array(z.string()).optional(),
    staged: z.array(z.object({ deliveryId: z.string(), folder, isWritten: z.boolean(), files, members: z.array(z.string()).optional() })),
    switches: z.array(
      z.object({
        deliveryId: z.string(),
        undoes: z.string().optional(),
        from: z.string().optional(),
        to: z.string(),
        state: z.enum(['switching', 'returning', 'done', 'rolled-back', 'undone']),
        hookName: z.string().optional(),
        interruptions: count,
        keep: z.number(),
        files,
        hook,
        rollbackHook: hook,
        member: z.string().optional(),
      }),
    ),
  })
})
