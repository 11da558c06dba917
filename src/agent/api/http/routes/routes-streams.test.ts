import assert from 'node:assert/strict'
import { request } from 'node:http'
import test from 'node:test'
import { sampleSound } from '../../../../core/live/testing/sample-sound.ts'
import type { ErrorBody } from '../../../../system/errors.ts'
import { TestApi, type Answer } from '../testing/test-api.ts'
import type { StreamList } from '../../../live/streams/stream-api.ts'

/** The place of the track's type in the tables of `sampleSound`. */
const TRACK_TYPE_AT = 188 + 17
const H264 = 0x1b

const errorOf = (answer: Answer): ErrorBody => (answer.json() as { error: ErrorBody }).error

test('streams by HTTP', async (all) => {
  const api = await TestApi.open(all, ['n1'])
  const until = async (name: string, isMet: (stream: StreamList['streams'][number]) => boolean): Promise<void> => {
    const list = async (): Promise<StreamList> => (await api.ask('GET', '/v1/streams')).json() as StreamList
    while (!(await list()).streams.some((one) => one.name === name && isMet(one))) all.signal.throwIfAborted()
  }
  const untilRead = (name: string): Promise<void> => until(name, ({ listeners }) => listeners.some(({ readers = 0 }) => readers > 0))

  await all.test('between two sources a new recording waits for the next one, and a new list has the last segment', async () => {
    const sound = sampleSound(0, 100)
    await api.ask('PUT', '/v1/streams/radio', { text: sound, headers: { 'polycast-may-resume': 'true' } })
    const recording = api.ask('GET', '/live/radio.ts?from=1h')
    await Promise.race([recording, untilRead('radio')])
    assert.match(String((await api.ask('GET', '/live/radio.m3u8')).bytes), /radio~3\.ts\n$/)
    await api.ask('PUT', '/v1/streams/radio', { text: sound })
    assert.equal((await recording).bytes.length, 2 * sound.length)
  })

  await all.test('the list of a stream without a whole segment is a 503 that says what to do', async () => {
    const keyless = sampleSound(0, 25).with(TRACK_TYPE_AT, H264)
    const source = request({ port: api.port, host: '127.0.0.1', method: 'PUT', path: '/v1/streams/cam' }, (answer) => answer.resume())
    source.write(keyless)
    await until('cam', ({ lastSeq = 0 }) => lastSeq > 0)
    const list = api.ask('GET', '/live/cam.m3u8')
    await Promise.race([list, untilRead('cam')])
    source.end()
    const { code, message, advice, isRetryable } = errorOf(await list)
    assert.deepEqual([(await list).status, code, isRetryable], [503, 'stream-not-ready', true])
    assert.match(`${message} ${advice}`, /no whole segment .* key frame/)
  })

  await all.test("a time in the future is refused, unless the client's clock may be ahead or it resumes", async () => {
    const inMs = (ms: number): string => new Date(Date.now() + ms).toISOString()
    const [soon, tomorrow] = [inMs(600_000), inMs(86_400_000)]
    for (const path of [`/live/radio.ts?from=${tomorrow}`, `/v1/topics/news?since=${tomorrow}`])
      assert.match(errorOf(await api.ask('GET', path)).message, /is in the future/)
    for (const path of [`/live/radio.ts?from=${soon}`, `/v1/topics/news?since=${tomorrow}&after=t1`])
      assert.equal((await api.ask('HEAD', path)).status, 200, path)
  })
})
