import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, get, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { watch, type Watcher } from './kubernetes-api.ts'

const ignore = (): void => undefined

test('a watch resumes from its version after a clean end, and lists again after status 410 or an error event', async () => {
  const node = (resourceVersion: string) => ({ metadata: { name: 'n1', resourceVersion } })
  const list = (resourceVersion: string) => ({ items: [], metadata: { resourceVersion } })
  const answers = [
    list('1'),
    { type: 'ADDED', object: node('2') },
    new Error('HTTP 410'),
    list('7'),
    { type: 'ERROR', object: {} },
    list('9'),
  ]
  const asked: string[] = []
  const over = new AbortController()
  await watch('/nodes?', { changed: ignore, deleted: ignore, listed: ignore, failed: ignore }, over.signal, {
    pause: async () => undefined,
    async ask(_method, path) {
      asked.push(/resourceVersion=(\d+)/.exec(path)?.[1] ?? 'list')
      const answer = answers.shift() ?? (over.abort(), new Error('aborted'))
      if (answer instanceof Error) throw answer
      return Readable.from([`${JSON.stringify(answer)}\n`])
    },
  })
  assert.deepEqual(asked, ['list', '1', '2', 'list', '7', 'list', '9'])
})

test('when the server keeps its response open after an error event, the watch closes it and goes on', async (t) => {
  const events = [
    { type: 'ADDED', object: { metadata: { name: 'n1' } } },
    { type: 'ERROR', object: { message: 'too old' } },
  ]
  const server = createServer((request, response) => {
    if (request.url!.includes('watch=true')) response.write(events.map((event) => `${JSON.stringify(event)}\n`).join(''))
    else response.end(JSON.stringify({ items: [], metadata: { resourceVersion: '1' } }))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  const { port } = server.address() as AddressInfo
  const seen: string[] = []
  const over = new AbortController()
  let closed: Promise<unknown> = Promise.resolve()
  const watcher: Watcher = {
    changed: ({ metadata }) => seen.push(metadata.name),
    deleted: ignore,
    listed: () => seen.push('list'),
    failed: (error) => seen.push(String(error)),
  }
  await watch('/nodes?', watcher, over.signal, {
    async pause() {
      await closed
      if (seen.length > 3) over.abort()
    },
    async ask(_method, path, signal) {
      const asking = get({ host: '127.0.0.1', port, path, signal, agent: false }).on('error', ignore)
      closed = new Promise((resolve) => asking.once('close', resolve))
      return ((await once(asking, 'response')) as [IncomingMessage])[0]
    },
  })
  assert.deepEqual(seen, ['list', 'n1', 'Error: too old', 'list', 'n1', 'Error: too old'])
})
