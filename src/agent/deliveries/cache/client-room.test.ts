import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ClientRoom } from './client-room.ts'

test('the downloads that are running count with the bytes that they still have to write', async () => {
  const room = new ClientRoom(async () => 100)
  const mayStore = async (digest: string, bytes: number): Promise<boolean> => {
    const download = await room.begin(digest, bytes, false)
    download.end()
    return download.mayStore
  }
  const first = await room.begin('a', 40, false)
  assert.deepEqual([first.mayStore, await mayStore('b', 10), await mayStore('b', 11), await mayStore('a', 40)], [true, true, false, true])
  first.gave(30)
  assert.deepEqual([await mayStore('b', 40), await mayStore('b', 41)], [true, false])
  first.end()
  assert.deepEqual([await mayStore('b', 50), await mayStore('b', 51)], [true, false])
})
