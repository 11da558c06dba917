import assert from 'node:assert/strict'
import test from 'node:test'
import { Playlist } from './playlist.ts'

test('segments go from key frame to key frame; a gap is marked, and counted once it has left the list', () => {
  const playlist = new Playlist('cam')
  let number = 0
  const play = (seconds: number, entry: 'first' | 'gap'): void => {
    for (let second = 0; second < seconds; second++, number++) {
      const packets = Uint8Array.of(number)
      const piece = { isBreak: false, isEnd: false, mediaMs: 1000 * second, tables: Uint8Array.of(255), packets }
      const batch = { isStart: second % 2 === 0, number, firstSeq: 0, count: 1, time: 0, at: 0, ttlMs: 0, body: packets }
      playlist.show(piece, batch, second === 0 ? entry : undefined)
    }
  }
  play(4, 'first')
  play(3, 'gap')
  assert.match(
    playlist.text(),
    /TARGETDURATION:2\n.*SEQUENCE:1\n.*SEQUENCE:0\n#EXTINF:2.000,\ncam~1.ts\n.*\ncam~2.ts\n#EXT-X-DISCONTINUITY\n.*\ncam~3.ts\n$/,
  )
  assert.deepEqual([...Buffer.concat(playlist.segment(2)!)], [255, 2, 3])
  play(30, 'gap')
  playlist.end()
  assert.match(playlist.text(), /MEDIA-SEQUENCE:14\n#EXT-X-DISCONTINUITY-SEQUENCE:2\n[^]*cam~19.ts\n#EXT-X-ENDLIST\n$/)
  assert.deepEqual([playlist.segment(2), playlist.segment(8)?.length], [undefined, 3])
})
