/** Each clause of the checks fires on a made-up visit, and is silent on the nearest one that keeps the promise. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Entry, Snapshot } from '../like-rsync/snapshots.ts'
import { SAFETY_CHECKS, type SafetyCheck } from './safety-checks.ts'
import type { Author, Visit } from './visit.ts'

/** Files by their paths. The text of a file begins with its author. */
function files(texts: Record<string, string>): Snapshot {
  const entryOf = (data: string): Entry => ({ kind: 'file', data, mode: 0o644, uid: 0, gid: 0, mtimeMs: 0, inode: 0 })
  return new Map(Object.entries(texts).map(([path, text]) => [path, entryOf(text)]))
}

const OLD = { 'app/index': 'source 1', 'app/dropped': 'source 1', 'app/mine': 'machine', beside: 'machine' }
const NEW = { 'app/index': 'source 2', 'app/mine': 'machine', beside: 'machine' }
const AUTHORS: readonly Author[] = ['machine', 'source', 'other source']

const REDEPLOY: Visit = {
  ...{ before: files(OLD), after: files(NEW), rescued: files({}), top: 'app', tree: files({ index: 'source 2' }) },
  authorOf: (_, { data }) => AUTHORS.find((author) => data.startsWith(author))!,
  isCovered: (path) => path.startsWith('app/'),
  ...{ isDeleting: false, isReplacing: false, allow: [], isMeant: true, exitCode: 0, refusal: undefined, dryRun: undefined, causes: [] },
}

function fires(check: SafetyCheck, title: string, broken: Partial<Visit>, ...remedies: Partial<Visit>[]): void {
  const fired = (visit: Visit): string[] => Object.entries(SAFETY_CHECKS).flatMap(([name, one]) => ([...one(visit)].length > 0 ? name : []))
  test(`${check}: ${title}`, () => {
    assert.deepEqual(fired({ ...REDEPLOY, ...broken }), [check])
    for (const [index, remedy] of remedies.entries()) assert.deepEqual(fired({ ...REDEPLOY, ...broken, ...remedy }), [], `remedy ${index}`)
  })
}

const edited = { before: files({ ...OLD, 'app/index': 'machine' }) }
fires('loss', 'an edit is overwritten', edited, { rescued: files({ 'today/app/index': 'machine' }) }, { isDeleting: true })
fires('loss', '--replace discards an edit', { ...edited, isReplacing: true }, { allow: ['own-files'] })
fires('loss', 'the same bytes are rescued from another path', { ...edited, rescued: files({ 'today/app/mine': 'machine' }) })
fires('loss', '--delete removes a file that it does not cover', { after: files({ 'app/index': 'source 2' }), isDeleting: true })
const foreign = { before: files({ ...OLD, 'app/dropped': 'other source' }) }
fires('loss', "another source's file is removed", foreign, { allow: ['other-source'] }, { before: REDEPLOY.before })

fires('meant', 'an old file is done', { after: files({ ...NEW, 'app/index': 'source 1' }) }, { exitCode: 3 })
fires('meant', 'a dropped file stays', { after: files({ ...OLD, ...NEW }) }, { isCovered: (path) => path === 'app/index' })
fires('meant', 'a machine that was not meant is written', { isMeant: false }, { after: REDEPLOY.before })

const refused = { refusal: 'source-empty', exitCode: 3, after: REDEPLOY.before }
const empty = { ...refused, tree: files({}) }
fires('refusal', 'a redeploy is refused', refused, empty, { causes: ['source-empty'] })
fires('refusal', 'an allowed hazard is refused', { ...empty, allow: ['source-empty'] })
fires('refusal', 'a refusal comes after a change', { ...empty, after: REDEPLOY.after })
fires('refusal', 'a dry run hides a refusal', { ...empty, dryRun: { refusal: undefined, exitCode: 0 } }, { dryRun: refused })
