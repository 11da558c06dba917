import assert from 'node:assert/strict'
import test from 'node:test'
import type { Batch } from '../../../core/live/batch.ts'
import type { Piece } from '../../../core/live/piece.ts'
import { numberingAfter, Segmenter } from '../../../core/live/segmenter.ts'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import { pass } from '../../../system/testing/test-time.ts'
import { Playlist } from './playlist.ts'
import { Playlists } from './playlists.ts'

type Shown = readonly [Piece, Batch]

/** Ten pieces a second, with key frames so many seconds apart. A negative distance begins with a break. */
function streamOf(distances: readonly number[], isNumbered = true): Shown[] {
  const segmenter = new Segmenter(numberingAfter(undefined))
  const kinds = distances.flatMap((seconds) =>
    Array.from({ length: 10 * Math.abs(seconds) }, (_, at) => ({ isStart: at === 0, isBreak: at === 0 && seconds < 0 })),
  )
  return kinds.map(({ isStart, isBreak }, number) => {
    const [mediaMs, packets] = [100 * number, Uint8Array.of(number)]
    const begun = segmenter.take(mediaMs, isStart, isBreak)
    const marks = isNumbered ? { beginsSegment: begun !== undefined, ended: begun?.ended } : {}
    const piece = { isBreak, isEnd: false, mediaMs, tables: Uint8Array.of(255), packets, ...marks }
    return [piece, { isStart, number, firstSeq: 0, count: 1, time: 0, at: 0, ttlMs: 0, body: packets }]
  })
}

function fill(playlist: Playlist, stream: readonly Shown[]): Playlist {
  for (const [piece, batch] of stream) playlist.show(piece, batch, piece.isBreak ? 'gap' : undefined)
  return playlist
}

const each = (seconds: number, count: number): number[] => Array.from({ length: count }, () => seconds)

test('segments go from key frame to key frame, also for an older source; a break is counted once it has left the list', () => {
  for (const isNumbered of [true, false]) {
    const stream = streamOf([2, 2, -2, ...each(2, 12)], isNumbered)
    const playlist = fill(new Playlist('cam'), stream.slice(0, 61))
    assert.match(
      playlist.text(),
      /TARGETDURATION:2\n.*SEQUENCE:0\n.*SEQUENCE:0\n#EXTINF:2.000,\ncam~0.ts\n.*\ncam~1.ts\n#EXT-X-DISCONTINUITY\n.*\ncam~2.ts\n$/,
    )
    assert.deepEqual([...Buffer.concat(playlist.segment(1)!)], [255, ...each(0, 20).map((_, at) => 20 + at)])
    fill(playlist, stream.slice(61)).end()
    assert.match(playlist.text(), /DISCONTINUITY-SEQUENCE:1\n[^]*#EXT-X-ENDLIST\n$/)
    assert.deepEqual([playlist.segment(1), playlist.segment(8)?.length], [undefined, 21])
  }
})

test('a long distance between key frames changes no target duration, and no segment exceeds it', () => {
  const stream = streamOf([...each(1, 7), 10, ...each(1, 10)])
  const playlist = fill(new Playlist('cam'), stream.slice(0, 70))
  for (const shown of stream.slice(70)) {
    const text = fill(playlist, [shown]).text()
    const durations = [...text.matchAll(/#EXTINF:([\d.]+)/g)].map(([, seconds]) => Number(seconds))
    assert.match(text, /TARGETDURATION:1\n/)
    assert.ok(durations.every((seconds) => Math.round(seconds) <= 1) && durations.reduce((sum, one) => sum + one) >= 3, text)
  }
})

test('a node that begins later has the same list and the same segments', () => {
  const stream = streamOf([1, 1, -1, ...each(1, 15), -1, 3, 1, 1])
  const [early, late] = [fill(new Playlist('cam'), stream), fill(new Playlist('cam'), stream.slice(95))]
  assert.equal(late.text(), early.text())
  assert.deepEqual(late.segment(19), early.segment(19) ?? 'missing')
})

test('the first list and the first segment come without waiting where segments are kept', async () => {
  const [stream, clock] = [streamOf(each(8, 10)), new ManualClock()]
  const open = (): Playlists =>
    new Playlists({
      clock,
      time: clock,
      record(_name, playlist, backMs) {
        fill(playlist, stream.slice(-backMs / 100)).caughtUp()
        return { behindMs: 0, end: () => playlist.end() }
      },
    })
  assert.match(await open().text('cam', true, 'one'), /MEDIA-SEQUENCE:5\n[^]*cam~8.ts\n$/)
  assert.equal((await open().segment('cam', true, 5)).length, 81)
})

test('a player is told to try again if a stream has had no whole segment for half a minute', async () => {
  const clock = new ManualClock()
  const record = (_name: string, playlist: Playlist) => {
    fill(playlist, streamOf([5])).caughtUp()
    return { behindMs: 0, end: () => playlist.end() }
  }
  const refused = assert.rejects(new Playlists({ clock, time: clock, record }).text('cam', true, 'one'), { code: 'stream-not-ready' })
  await pass(clock, 30_000)
  await refused
})

test('a list that has fallen far behind is dropped, and one that has ended stays for its players', async () => {
  const clock = new ManualClock()
  const record = (name: string, playlist: Playlist) => {
    fill(playlist, streamOf(each(1, 9))).caughtUp()
    if (name === 'ended') playlist.end()
    return { behindMs: 60_000, end: () => playlist.end() }
  }
  const playlists = new Playlists({ clock, time: clock, record })
  for (const name of ['behind', 'ended']) await playlists.text(name, false, 'one')
  playlists.sweep()
  assert.deepEqual([playlists.has('behind'), playlists.has('ended')], [false, true])
})

test('a new list is ready once it has three segments and the older ones have all come', () => {
  const [short, long] = [fill(new Playlist('cam'), streamOf(each(1, 3))), fill(new Playlist('cam'), streamOf(each(1, 4)))]
  assert.equal(long.isReady, false)
  for (const playlist of [short, long]) playlist.caughtUp()
  assert.deepEqual([short.isReady, long.isReady], [false, true])
})

test('only a player that has just got this very list waits for the next segment', () => {
  const stream = streamOf(each(1, 5))
  const playlist = fill(new Playlist('cam'), stream.slice(0, 40))
  playlist.noteGiven('one', 0)
  assert.deepEqual(
    [playlist.isAskedTooSoon('one', 100), playlist.isAskedTooSoon('other', 100), playlist.isAskedTooSoon('one', 1000)],
    [true, false, false],
  )
  let changes = 0
  playlist.watch(() => changes++)
  fill(playlist, stream.slice(40))
  assert.deepEqual([changes, playlist.isAskedTooSoon('one', 100)], [1, false])
  playlist.end()
  playlist.noteGiven('one', 100)
  assert.equal(playlist.isAskedTooSoon('one', 200), false)
})
