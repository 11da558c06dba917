import assert from 'node:assert/strict'
import { mkdir, mkdtemp, rm, stat } from 'node:fs/promises'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { ENTRANCE, openOwnEntrance } from './own-entrance.ts'

test('the entrance is a socket in the given directory, however long its path is, and no port', async (t) => {
  const top = await mkdtemp(join(tmpdir(), 'polycast-entrance-'))
  const directory = join(top, 'long'.repeat(40))
  await mkdir(directory)
  const { server, entrance } = await openOwnEntrance(directory, (socket) => socket.end('carried'))
  t.after(() => server.close())
  t.after(() => rm(top, { recursive: true }))
  assert.equal(await text(connect(entrance.path!)), 'carried')
  assert.deepEqual([(await stat(join(directory, ENTRANCE))).isSocket(), entrance.port], [true, 0])
})

test('where no socket can be made, the entrance is a port on loopback', async (t) => {
  const { server, entrance } = await openOwnEntrance('/proc/self', (socket) => socket.end('carried'))
  t.after(() => server.close())
  assert.equal(entrance.path, undefined)
  assert.equal(await text(connect(entrance.port, entrance.host)), 'carried')
})
