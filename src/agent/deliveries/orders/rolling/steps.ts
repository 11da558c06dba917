/** The steps of an order: all that its receivers do beyond writing the content. docs/specs/18-releases.md §1. */
import { posix } from 'node:path'
import { z } from 'zod'
import { unlessEmpty } from '../../../../core/lib/json/optional-fields.ts'
import type { Rollout } from '../../../../core/delivery/order.ts'
import { isAmong, withEarlier } from '../../../../core/delivery/destination/shared-names.ts'
import { isAmount } from '../../../../core/lib/amount.ts'
import { fail } from '../../../../system/errors.ts'
import type { Inferred } from '../../../schemas/inferred.ts'
import { parseWindow } from './switch-window.ts'

const MAX_BATCHES = 100
export const MAX_SHARED = 256
/** The most image names in one delivery. Each offer and each copy of the order lists them all. */
export const MAX_SENT_IMAGES = 256

export const CHECKS_A_FILE = '--check tests a single file. For a directory, use --release with --before.'

const optional = z.optional
const text = z.string()
const yes = optional(z.literal(true))
/** The name of a hook, or the id of a delivery. */
const name = text.min(1).max(128)

/** An image by its full name, with the digest of its manifest or index. */
export type SentImage = Inferred<typeof sentImage>
const sentImage = z.object({ name: text.max(1024), digest: text.max(200) })

/** A new executable for the agents. */
export type ProgramStep = Inferred<typeof programStep>
const processor = text.regex(/^[a-z0-9]{1,16}$/)
const programFields = {
  version: text.regex(/^\d+\.\d+\.[\w.+-]{1,50}$/).describe('the version that it reports'),
  processor: processor.describe('x64 or arm64'),
  sha256: text.regex(/^[0-9a-f]{64}$/).describe('of the file; each member checks it'),
  trialMs: z.int().min(1000).max(3_600_000).describe('the new agent has this long to reach a seed, and must then keep it for as long'),
  otherProcessors: optional(z.array(processor).max(8).readonly().describe('members with these get another order, and are left out')),
  mayDowngrade: optional(z.boolean().describe('it also replaces a higher version')),
}
const programStep = z.object(programFields)

const givenPaths = z.array(text.min(1).max(4096)).max(1024).readonly()
const engine = z.enum(['docker', 'podman', 'containerd', 'k3s'])

/** The steps as a client requests them. These are fields of its order. */
export type StepWishes = Inferred<z.ZodObject<typeof stepWishes>>
export const stepWishes = {
  release: optional(
    z.boolean().describe('each content gets a folder below `dest`/releases, and the link `dest`/current is switched to it'),
  ),
  keep: optional(z.int().min(2).max(1000).describe('releases that stay on each member; 3 by default')),
  hook: optional(name.describe("the name of a command in each member's configuration, run once the content is in place")),
  before: optional(name.describe('a hook that runs in the folder of a release before the switch; its failure prevents the switch')),
  once: optional(name.describe('a hook that one member runs in the folder of a release, before any member switches')),
  check: optional(name.describe('a hook that tests a copy of a single file; its failure keeps the old file in place')),
  hookOutput: optional(z.boolean().describe('events of progress carry the output of hooks while they run')),
  shared: optional(
    givenPaths.describe('paths in a release that become links to `dest`/shared, also in later ones; a slash at the end marks a directory'),
  ),
  noShared: optional(givenPaths.describe('paths that are not shared any more; their files stay in `dest`/shared')),
  noHook: optional(z.boolean().describe('no `hook` is meant, although the last release had one')),
  noBefore: optional(z.boolean().describe('no `before` is meant, although the last release had one')),
  noCheck: optional(z.boolean().describe('no `check` is meant, although the standing order has one')),
  force: optional(z.boolean().describe('the same as dest-has-releases in `allow`')),
  batch: optional(text.max(1024).describe('sizes of the batches in which members switch, such as 1,10%,100%; the last one repeats')),
  maxFailed: optional(text.max(16).describe('with more failed members than this number or share, no further batch begins; 0 by default')),
  skipAbsent: optional(z.boolean().describe('with `batch`: members that are off do not count as failed, and get it when they return')),
  window: optional(text.max(1024).describe('members switch only in these hours of their local time, such as Mon-Fri 02:00-05:00')),
  asProgram: optional(z.strictObject(programFields).describe("the source is a new executable for the members' agents; it needs an admin")),
  asImage: optional(
    z
      .strictObject({
        pick: optional(text.min(1).max(1024).describe('only the images with this name or tag are taken')),
        name: optional(text.min(1).max(1024).describe('replaces the names of the only image')),
        load: optional(
          z.enum(['also', 'only']).describe('each member loads them into its engine; with `only` its mirror does not serve them'),
        ),
        engine: optional(engine.describe('the engine to load them into; by default the one that each member has')),
      })
      .describe("the source is an archive or a layout of container images, which the members' mirrors serve by their names"),
  ),
}

/** The steps as receivers get them. In a secured cluster they are signed. */
export type Steps = Inferred<typeof steps>
export const steps = z.object({
  /** The destination holds a folder for each release, and the link `current`. */
  isRelease: yes,
  /** How many releases are kept at the destination. */
  keep: optional(z.int().min(1).max(1000)),
  /** The name of a command in the receiver's own configuration. */
  hook: optional(name),
  /** The hook that runs before the switch of a release. */
  before: optional(name),
  /** The hook that follows `before` on the member with the first turn. */
  once: optional(name),
  /** The hook that tests a single file before it is written. */
  check: optional(name),
  /** The receiver sends its coordinator the output of hooks while they run. */
  showsOutput: yes,
  /** The paths in a release that are links to DEST/shared. A slash at the end marks a directory. */
  shared: optional(z.array(text.max(4096).refine(isSharedPath)).max(MAX_SHARED).readonly()),
  /** A plain delivery may write to a destination of releases. */
  isForced: yes,
  /** The receiver fetches at once, and writes or switches only when it is its turn. */
  isBatched: yes,
  /** The receiver fetches at once, and writes or switches only in these hours (window.ts). */
  window: optional(text.refine((given) => typeof parseWindow(given) !== 'string')),
  /** The content is a new executable for the receiver's agent. */
  program: optional(programStep),
  /** The release that is taken back, by the id of its delivery. */
  undoes: optional(name),
  /** The content describes these images, and is not written anywhere. */
  images: optional(z.array(sentImage).min(1).max(MAX_SENT_IMAGES).readonly()),
  /** The images go into the receiver's engine. With `isOnly` its mirror does not serve them. */
  load: optional(z.object({ engine: optional(engine), isOnly: yes })),
})

/** Errors: usage. */
export function stepsOf(wishes: StepWishes, undoes?: string): { steps?: Steps; rollout?: Rollout } {
  const { release, keep, hook, before, shared = [], force, batch, maxFailed, asImage: { load, engine: wanted } = {} } = wishes
  const { skipAbsent, window, asProgram: program, once, check, hookOutput } = wishes
  const fault = window === undefined ? undefined : parseWindow(window)
  if (typeof fault === 'string') throw fail('usage', { reason: `The window "${window!.slice(0, 80)}" cannot be used: ${fault}.` })
  if (skipAbsent === true && batch === undefined)
    throw fail('usage', { reason: '--skip-absent needs --batch: without batches, no member waits for another.' })
  if (program !== undefined && (skipAbsent !== true || [release, hook, check, wishes.asImage].some(Boolean)))
    throw fail('usage', { reason: 'An upgrade needs `batch` and `skipAbsent`, and can be no release, no image, and have no hook.' })
  if (wanted !== undefined && load === undefined) throw fail('usage', { reason: '--engine needs --load.' })
  if ((before !== undefined || shared.length > 0) && release !== true)
    throw fail('usage', { reason: '--before and --shared are for a release: add --release.' })
  checkNegations(wishes)
  if (once !== undefined && release !== true) throw fail('usage', { reason: '--once is for a release: add --release.' })
  if (check !== undefined && (release === true || wishes.asImage !== undefined)) throw fail('usage', { reason: CHECKS_A_FILE })
  if (maxFailed !== undefined && (batch ?? once) === undefined)
    throw fail('usage', { reason: 'A limit of failures needs batches: without them all members switch at once.' })
  if (keep !== undefined && release !== true) throw fail('usage', { reason: '--keep applies only to releases: add --release.' })
  const steps = unlessEmpty<Steps>({
    isRelease: release || undefined,
    keep,
    hook,
    before,
    once,
    check,
    showsOutput: hookOutput === true && (hook ?? before ?? once ?? check) !== undefined ? true : undefined,
    shared: shared.length === 0 ? undefined : sharedPaths(shared),
    isForced: force === true && release !== true ? true : undefined,
    isBatched: (batch ?? once) === undefined ? undefined : true,
    undoes,
    window,
    program,
    load: load && { engine: wanted, isOnly: load === 'only' ? true : undefined },
  })
  if (steps === undefined) return {}
  if (steps.isBatched !== true) return { steps }
  // The member that runs `once` is a batch of its own. Without `batch`, all others follow it at once.
  const rollout = newRollout(batch ?? '100%', maxFailed)
  const batches = once === undefined || rollout.batches[0] === '1' ? rollout.batches : ['1', ...rollout.batches]
  return { steps, rollout: { ...rollout, batches, skipsAbsent: skipAbsent || undefined } }
}

/** Whether a path is relative, in its shortest form, and stays inside a release. */
export function isSharedPath(path: string): boolean {
  return (
    !/\p{Cc}/u.test(path) &&
    path
      .replace(/\/$/, '')
      .split('/')
      .every((name) => name !== '' && name !== '.' && name !== '..')
  )
}

/** The paths sorted and in their shortest form. A path inside another is shared already, and is left out. Errors: usage. */
export function sharedPaths(given: readonly string[], flag: string = '--shared'): string[] {
  const paths = [...new Set(given.map((path) => posix.normalize(path)))]
  const wrong = paths.find((path) => !isSharedPath(path))
  if (wrong !== undefined)
    throw fail('usage', { reason: `${flag} ${wrong.slice(0, 200)} is not a path inside the release, such as .env or storage/logs/.` })
  if (paths.length > MAX_SHARED) throw fail('usage', { reason: `A release can have up to ${MAX_SHARED} shared paths.` })
  return withEarlier(paths, [])
}

/** Errors: usage. */
function checkNegations({ release, shared = [], noShared = [], hook, noHook, before, noBefore, check, noCheck }: StepWishes): void {
  if (noShared.length > 0 && release !== true) throw fail('usage', { reason: '--no-shared is for a release: add --release.' })
  const path = sharedPaths(noShared, '--no-shared').find((one) => isAmong(sharedPaths(shared), one))
  if (path !== undefined) throw fail('usage', { reason: `--no-shared ${path} contradicts --shared. Leave out one of the two.` })
  const flag = hook && noHook ? 'then' : before && noBefore ? 'before' : check && noCheck ? 'check' : undefined
  if (flag !== undefined) throw fail('usage', { reason: `--no-${flag} contradicts --${flag}. Leave out one of the two.` })
}

/** A rollout that has not begun. Errors: usage. */
function newRollout(batch: string, maxFailed: string = '0'): Rollout {
  const batches = batch.replaceAll(/\s/g, '').split(',')
  const limit = maxFailed.replaceAll(/\s/g, '')
  if (batches.length > MAX_BATCHES || !batches.every((size) => isAmount(size) && parseFloat(size) > 0))
    throw fail('usage', {
      reason: `The batches "${batch.slice(0, 80)}" must be a list of at most ${MAX_BATCHES} sizes above 0, such as 1,10%,100%.`,
    })
  if (!isAmount(limit))
    throw fail('usage', { reason: `The limit of failures "${maxFailed.slice(0, 80)}" is not a number or a share, such as 2 or 5%.` })
  return { batches, maxFailed: limit, begun: 0, turn: [], accepted: 0 }
}
