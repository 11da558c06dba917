/** Contents of a few bytes between data nodes. A read of a fixed length, such as a header's, would run past their end. */
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { useBundledThreads } from '../../../system/threads/testing/bundled-threads.ts'
import type { Placing } from './output-request.ts'
import type { Ticket } from './data-plane.ts'
import { fetch, openNode } from './testing/thread-node.ts'

const SIZES = [0, 1, 4, 5]

/** Each function fills an empty directory. The resulting contents have 5 to 16 bytes. */
const SHAPES: readonly ((directory: string) => void)[] = [
  () => undefined,
  ...SIZES.map((bytes) => (directory: string) => fs.writeFileSync(join(directory, 'f'), 'x'.repeat(bytes))),
  (directory) => fs.writeFileSync(join(directory, '.keep'), ''),
  (directory) => fs.mkdirSync(join(directory, 'd')),
  (directory) => fs.symlinkSync('t', join(directory, 'l')),
  () => undefined,
]

test('the smallest directories and files are written as new, as updates and as replacements', async (t) => {
  useBundledThreads(t)
  const [sender, receiver] = await Promise.all([openNode(t, 'a'), openNode(t, 'b')])
  const deliver = async (path: string, name: string, placing: Placing = {}): Promise<void> => {
    const ticket = await new Promise<Ticket>((resolve, reject) => {
      sender.node.publishing.publish({ path }, {}, (started) => resolve(started.ticket)).catch(reject)
    })
    const dest = join(receiver.directory, name)
    await receiver.node.contents.output((await fetch(receiver, ticket)).contentId, dest, { overwrite: true, placing })
    execFileSync('diff', ['-r', '--no-dereference', path, dest])
  }
  for (const [index, fill] of SHAPES.entries()) {
    const path = fs.mkdtempSync(join(sender.directory, 'tree-'))
    fill(path)
    await deliver(path, `new ${index}`)
    await deliver(path, 'updated')
    await deliver(path, 'replaced', { replace: true })
  }
  for (const bytes of SIZES) {
    const path = join(sender.directory, `file ${bytes}`)
    fs.writeFileSync(path, 'x'.repeat(bytes))
    await deliver(path, 'file')
  }
})
