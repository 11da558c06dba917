/** Orders of directories that a member refuses before it writes, in a delivery and in a dry run. */
import assert from 'node:assert/strict'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test, { type TestContext } from 'node:test'
import { TREE_MEDIA_TYPE } from '../../../../core/content/tree.ts'
import { tooLittleMemory } from '../../../../system/memory/directory-memory.ts'
import { fail } from '../../../../system/errors.ts'
import { makeTreeSample } from '../../../transfer/store/testing/store-fixture.ts'
import type { SendOrder } from '../order-requests.ts'
import { Bed, receiptOf } from '../testing/test-bed.ts'

const TREE = makeTreeSample([{ kind: 'file', path: 'config', mode: 0o644, bytes: 0 }], { config: Buffer.from('v1') })

/** A directory that goes to its own parent looks like a mistake. */
const ABOVE = ['dest-ambiguous', 'delete-removes-most'] as const

/** `n1` sends its directory own/build, which has the file `config`. The fake reads only files, so it is given the directory as one. */
async function withDirectory(t: TestContext) {
  const bed = await Bed.open(t, ['n1', 'n2'])
  const source = join(bed.directory, 'n1/files/own/build')
  await mkdir(source, { recursive: true })
  const path = await bed.file('packed', Buffer.from(TREE.bytes))
  const node = bed.node('n1')
  const [publish, content] = [node.publish.bind(node), node.content.bind(node)]
  node.publish = (_, options) => publish({ path }, options)
  node.content = (id) => content(id).then((info) => info && { ...info, mediaType: TREE_MEDIA_TYPE })
  /** The code and the message of the member's error, or else its status. */
  const outcomeAt = async (member: string, order: Partial<SendOrder>): Promise<string> => {
    const { status, error } = receiptOf(await bed.send('n1', { source, selector: `name=${member}`, here: true, ...order }), member)
    return error === undefined ? status : `${error.code}: ${error.message}`
  }
  return { bed, outcomeAt }
}

test('the sender refuses to remove its own source, or the files that were excluded from it', async (t) => {
  const { bed, outcomeAt } = await withDirectory(t)
  const exclude = ['.env']
  await writeFile(join(bed.directory, 'n1/files/own/build/.env'), '')
  for (const dryRun of [false, true]) {
    for (const placing of [{ delete: true }, { replace: true }])
      assert.match(await outcomeAt('n1', { dest: 'own', placing, dryRun }), /^dest-not-writable.*would remove its own source/)
    const discarding = { dest: 'own/build', placing: { replace: true, delete: true }, exclude, dryRun }
    await assert.rejects(outcomeAt('n1', discarding), { code: 'excluded-removed' })
    assert.equal(await outcomeAt('n1', { ...discarding, allow: ['excluded-removed'] }), 'done')
  }
  assert.equal(bed.node('n1').outputs, 0)
  assert.equal(await outcomeAt('n1', { dest: 'own', dryRun: true, allow: ABOVE }), 'done')
  assert.equal(await outcomeAt('n1', { dest: 'own/build', placing: { delete: true }, exclude, dryRun: true }), 'done')
})

test('the sender refuses to write into its own source, unless the destination is excluded from it', async (t) => {
  const { bed, outcomeAt } = await withDirectory(t)
  const refusal = /^dest-not-writable.*would write into its own source/
  for (const dryRun of [false, true]) assert.match(await outcomeAt('n1', { dest: 'own/build/copy', dryRun }), refusal)
  assert.match(await outcomeAt('n1', { dest: 'own/build', release: true }), refusal)
  assert.equal(bed.node('n1').outputs, 0)
  assert.equal(await outcomeAt('n1', { dest: 'own/build/copy', exclude: ['/copy'], dryRun: true }), 'done')
})

test('the sender delivers to itself if the rules spare its source, or exclude nothing from it', async (t) => {
  const { bed, outcomeAt } = await withDirectory(t)
  await writeFile(join(bed.directory, 'n1/files/own/build/config'), 'v1')
  const above = (rule: string): Promise<string> =>
    outcomeAt('n1', { dest: 'own', placing: { delete: true }, exclude: [rule], dryRun: true, allow: ABOVE })
  for (const rule of ['/build', 'build/', 'build/*']) assert.equal(await above(rule), 'done', rule)
  assert.match(await above('*.log'), /would remove its own source/)
  assert.equal(await outcomeAt('n1', { dest: 'own/build', placing: { replace: true }, exclude: ['*.log'], dryRun: true }), 'done')
})

test('a dry run fails at a member whose quota would refuse the content, unless the member has it', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  const source = await bed.file('f', Buffer.alloc(5000, 'x'))
  const errorOf = async (dryRun: boolean): Promise<unknown> =>
    receiptOf(await bed.send('n1', { source, selector: 'name=n2', dryRun }), 'n2').error?.params
  const figures = { needed: 5000, quota: 4000, free: 4000 }
  bed.node('n2').checkQuota = () => Promise.reject(fail('quota-exceeded', figures))
  assert.deepEqual(await errorOf(true), figures)
  await errorOf(false)
  assert.equal(await errorOf(true), undefined)
})

test('when a directory is sent to the root itself, a dry run fails with the same error as the delivery', async (t) => {
  const { outcomeAt } = await withDirectory(t)
  for (const dryRun of [false, true]) assert.match(await outcomeAt('n2', { dest: '.', dryRun }), /^dest-is-root/)
})

test('a dry run refuses a shared file that neither the release nor the member has', async (t) => {
  const { bed, outcomeAt } = await withDirectory(t)
  const order = { dest: 'shop', release: true, shared: ['config', 'uploads/', '.env'], dryRun: true }
  assert.match(await outcomeAt('n2', order), /^shared-path-missing.*shop\/shared\/\.env/)
  const shared = join(bed.directory, 'n2/files/shop/shared')
  await mkdir(shared, { recursive: true })
  await writeFile(join(shared, '.env'), '')
  assert.match(await outcomeAt('n2', order), /^shared-from-source.*shop\/shared\/config/)
  await writeFile(join(shared, 'config'), '')
  assert.equal(await outcomeAt('n2', order), 'done')
})

test('a member without the memory for a directory refuses it before the fetch has ended', async (t) => {
  const { bed, outcomeAt } = await withDirectory(t)
  const node = bed.node('n2')
  node.cluster.pieceGate = () => new Promise(() => undefined)
  node.checkMemory = () => Promise.reject(tooLittleMemory('build', 9_000_000))
  assert.match(await outcomeAt('n2', { dest: 'build' }), /^too-little-memory: build has 9000000 files/)
  assert.equal(node.outputs, 0)
})
