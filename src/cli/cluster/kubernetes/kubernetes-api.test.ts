import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { watch } from './kubernetes-api.ts'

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
  const ignore = (): void => undefined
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
