import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { OwnTags } from './own-tags.ts'

/** Lets a test start one node several times on the same file, and collects its log. */
async function starts(
  t: TestContext,
): Promise<{ start: (configured: Record<string, string>, original?: string) => Promise<OwnTags>; logged: string[]; file: string }> {
  const directory = await mkdtemp(path.join(tmpdir(), 'polycast-tags-'))
  t.after(() => rm(directory, { recursive: true }))
  const file = path.join(directory, 'gossip', 'tags')
  const logged: string[] = []
  const start = async (configured: Record<string, string>, original?: string): Promise<OwnTags> => {
    const tags = await OwnTags.read({ file, original, configured, log: (...[, message]) => void logged.push(message) })
    await tags.keep()
    return tags
  }
  return { start, logged, file }
}

test('tags that a command sets and removes stay so after a restart', async (t) => {
  const { start } = await starts(t)
  const tags = await start({ role: 'web', zone: 'eu' })
  await tags.change({ role: 'web', canary: 'yes' })
  assert.deepEqual((await start({ role: 'web', zone: 'eu' })).all, { role: 'web', canary: 'yes' })
  assert.deepEqual((await start({ role: 'web', zone: 'eu', rack: 'r1' })).all, { role: 'web', canary: 'yes', rack: 'r1' })
})

test('of a command and the configuration the later change counts, and what is over does not come back', async (t) => {
  const { start, logged } = await starts(t)
  await (await start({ role: 'web' })).change({ role: 'db' })
  assert.deepEqual((await start({ role: 'web' })).all, { role: 'db' })
  assert.deepEqual((await start({ role: 'cache' })).all, { role: 'cache' })
  assert.match(logged.join(), /configuration has changed a tag/)
  const tags = await start({ role: 'web' })
  assert.deepEqual(tags.all, { role: 'web' })
  await tags.change({ role: 'db' })
  tags.configure({ role: 'cache' })
  assert.deepEqual(tags.all, { role: 'cache' })
})

test('a node on a copy of the directory begins with the tags of its configuration', async (t) => {
  const { start } = await starts(t)
  await (await start({})).change({ canary: 'yes' })
  assert.deepEqual((await start({ role: 'web' }, 'n1')).all, { role: 'web' })
  assert.deepEqual((await start({ role: 'web' })).all, { role: 'web' }, 'from then on it is its own')
})

test('a file that is damaged or lost is restored from its copy, and so is the copy', async (t) => {
  const { start, logged, file } = await starts(t)
  const tags = await start({ role: 'web' })
  for (const role of ['cache', 'db']) await tags.change({ role })
  for (const text of ['', '{', 'null', '{"a":null}', '{"a":{"value":1}}', undefined]) {
    for (const harmed of [file, `${file}.copy`]) {
      await (text === undefined ? rm(harmed) : writeFile(harmed, text))
      assert.deepEqual((await start({ role: 'web' })).all, { role: 'db' })
    }
    assert.match(logged.splice(0).join(), /taken from their copy/)
  }
})

test('a node that can read neither the file nor its copy does not start, until they are removed', async (t) => {
  const { start, file } = await starts(t)
  await (await start({})).change({ role: 'db' })
  await writeFile(file, '{')
  await rm(`${file}.copy`)
  await assert.rejects(start({}), { code: 'tags-unusable', advice: /Remove .*tags and .*tags\.copy/ })
  await rm(file)
  assert.deepEqual((await start({ role: 'db' })).all, { role: 'db' })
  await writeFile(file, '{')
  assert.deepEqual((await start({ role: 'web' }, 'n1')).all, { role: 'web' }, 'a copied directory does not need them')
  assert.deepEqual((await start({ role: 'web' })).all, { role: 'web' })
})

test('configured tags that do not fit beside those of commands are refused, at a start and at a reload', async (t) => {
  const { start } = await starts(t)
  const long = 'x'.repeat(200)
  const tags = await start({})
  await tags.change({ a: long, b: long })
  const refusal = { code: 'tags-unusable', message: /do not fit/ }
  assert.throws(() => tags.configure({ c: long }), refusal)
  await assert.rejects(start({ c: long }), refusal)
  for (const one of [tags, await start({})]) assert.deepEqual(one.all, { a: long, b: long })
})

test('a seed that gets another role stays a seed, until its configuration says otherwise', async (t) => {
  const { start } = await starts(t)
  const tags = await start({ role: 'seed' })
  await tags.change({ role: 'web' })
  assert.deepEqual(tags.all, { role: 'web', seed: 'yes' })
  assert.deepEqual((await start({ role: 'seed' })).all, { role: 'web', seed: 'yes' })
  await assert.rejects(tags.change({ role: 'web' }), { code: 'seed-not-by-tag' })
  await assert.rejects(tags.change({ role: 'web', seed: 'no' }), { code: 'seed-not-by-tag' })
  assert.deepEqual((await start({})).all, { role: 'web' })
})

test('no tag makes a seed, and a seed that was added stays one after a restart', async (t) => {
  const { start } = await starts(t)
  const tags = await start({ zone: 'eu' })
  for (const mark of [{ role: 'seed' }, { seed: 'yes' }] as Record<string, string>[])
    await assert.rejects(tags.change(mark), { code: 'seed-not-by-tag' })
  await tags.setSeed(true)
  assert.deepEqual((await start({ zone: 'eu' })).all, { zone: 'eu', role: 'seed' })
  await assert.rejects(tags.change({ zone: 'eu' }), { code: 'seed-not-by-tag' })
  await tags.setSeed(false)
  assert.deepEqual((await start({ zone: 'eu' })).all, { zone: 'eu' })
})

test('in a secured cluster the certificate decides, whatever is configured or stored', async (t) => {
  const { start, file } = await starts(t)
  await (await start({})).change({ zone: 'eu' })
  const read = (configured: Record<string, string>, hasSeedRole: boolean): Promise<OwnTags> =>
    OwnTags.read({ file, original: undefined, configured, hasSeedRole, log: () => undefined })
  assert.deepEqual((await read({ role: 'seed' }, false)).all, { zone: 'eu' })
  assert.deepEqual((await read({}, true)).all, { zone: 'eu', role: 'seed' })
  // An earlier version has demoted this seed by a tag.
  await writeFile(file, JSON.stringify({ role: { value: 'web', configured: 'seed' } }))
  assert.deepEqual((await read({ role: 'seed' }, true)).all, { role: 'web', seed: 'yes' })
})

test('the tags of the certificate count before those of the configuration, and no command changes them', async (t) => {
  const directory = await mkdtemp(path.join(tmpdir(), 'polycast-tags-'))
  t.after(() => rm(directory, { recursive: true }))
  const options = { file: path.join(directory, 'tags'), original: undefined, hasSeedRole: false, log: () => undefined }
  const tags = await OwnTags.read({ ...options, configured: { role: 'db' }, fixed: { role: 'web' } })
  assert.deepEqual(tags.all, { role: 'web' })
  for (const wanted of [{ role: 'db' }, {}] as Record<string, string>[]) await assert.rejects(tags.change(wanted), { code: 'tag-fixed' })
  await tags.change({ role: 'web', zone: 'eu' })
  assert.deepEqual((await OwnTags.read({ ...options, configured: {} })).all, { zone: 'eu' })
})
