/** `polycast image send` against an agent on the fake cluster. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import test from 'node:test'

const { TestApi } = await import('../../agent/api/http/testing/test-api.ts')
const { fail } = await import('../../system/errors.ts')
const { SampleArchive, sampleImage } = await import('../../agent/images/archives/testing/sample-archives.ts')
const { run } = await import('../testing/test-cli.ts')

test('when the agent cannot read the archive, a repeated command with the same id joins the delivery, unless the archive differs', async (t) => {
  const api = await TestApi.open(t, ['n1'])
  api.bed.node('n1').pin = () => Promise.resolve()
  const { sends } = await api.bed.images.get('n1')!()
  const pack = sends.pack.bind(sends)
  sends.pack = async (archive, signal) => {
    if (archive.source.kind === 'path') throw fail('path-not-readable', { path: archive.source.path, reason: 'permission denied' })
    // The fake node's store does not hold uploaded contents, so the archive is read from its file.
    return pack({ ...archive, source: { kind: 'path', path: join(api.bed.directory, 'app.tar') } }, signal)
  }
  const send = async (build: string): ReturnType<typeof run> => {
    const archive = new SampleArchive()
    archive.put('manifest.json', [archive.dockerImage(sampleImage([build]), ['app:1'])])
    return run(api, 'image', 'send', await api.bed.file('app.tar', Buffer.from(await archive.tar())), '--to', 'all', '--id', 'job')
  }
  for (const { code, stderr } of [await send('first'), await send('first')]) assert.equal(code, 0, stderr)
  assert.match((await send('second')).stderr, /the id job belongs to another delivery/)
})

test('a used id is refused for another archive at a path that the agent reads itself', async (t) => {
  const api = await TestApi.open(t, ['n1'])
  api.bed.node('n1').pin = () => Promise.resolve()
  const send = async (build: string, reply: string): Promise<[number, boolean]> => {
    const archive = new SampleArchive()
    archive.put('manifest.json', [archive.dockerImage(sampleImage([build]), ['app:1'])])
    const source = await api.bed.file('app.tar', Buffer.from(await archive.tar()))
    const { status, bytes } = await api.ask('POST', `/v1/deliveries?reply=${reply}`, {
      body: { source, selector: 'all', id: 'job', asImage: {}, here: true },
    })
    return [status, bytes.includes('another content than the delivery job')]
  }
  for (const answer of [await send('first', 'end'), await send('first', 'end')]) assert.deepEqual(answer, [200, false])
  for (const answer of [await send('second', 'end'), await send('second', 'start')]) assert.deepEqual(answer, [400, true])
})
