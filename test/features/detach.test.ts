/** Deliveries that their command does not wait for. Once the command has ended, the source's files are no longer needed. */
import assert from 'node:assert/strict'
import { readFile, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, hashOf, MIB, receiptOf, sampleBytes, sha256, until } from '../testing/cluster.ts'

test('a source sent with --detach may be deleted at once, even if the agents restart and a receiver comes later', async (t) => {
  const cluster = await Cluster.open(t)
  const [sender, receiver] = await cluster.startAll(['s', 'n1'], (name) => ({ flags: name === 's' ? ['--upload-rate', '4MiB'] : [] }))
  const bytes = { small: sampleBytes('small', 10_000), large: sampleBytes('large', 6 * MIB), tree: sampleBytes('tree', 2 * MIB) }
  const small = await cluster.file('small', bytes.small)
  const large = await cluster.file('large', bytes.large)
  const tree = path.dirname(await cluster.file('tree/a', bytes.tree))

  const receivers = ['--to', 'name=n1,name=n2', '--allow', 'selector-unmatched']
  const ids: string[] = []
  for (const source of [small, large, tree]) {
    const name = path.basename(source)
    const sent = await sender!.cli('send', source, ...receivers, '--dest', `late-${name}`, '--timeout', '2m', '--detach')
    assert.equal(sent.code, 0, sent.stderr)
    ids.push(sent.stdout.trim())
    await rm(source, { recursive: true })
  }
  await receiver!.end('SIGKILL')
  await sender!.end('SIGKILL')
  await sender!.start()
  await receiver!.start()
  const late = await cluster.start('n2', { join: [sender!] })
  for (const id of ids) {
    const delivery = await sender!.ended(id)
    assert.equal(delivery.state, 'done', JSON.stringify(delivery.members))
    assert.equal(receiptOf(delivery, 'n2').status, 'done')
  }
  assert.equal(await hashOf(late.received('late-small')), sha256(bytes.small))
  assert.equal(await hashOf(late.received('late-large')), sha256(bytes.large))
  assert.deepEqual(await readFile(late.received('late-tree/a')), bytes.tree)
})

test(variation('a source that cannot be read is the error of the command, with --detach too'), async (t) => {
  const cluster = await Cluster.open(t)
  const [sender] = await cluster.startAll(['s', 'n1'])
  const missing = await sender!.cli('send', path.join(cluster.directory, 'none'), '--to', 'all', '--detach')
  assert.equal(missing.code, 1)
  assert.match(missing.stderr, /There is no file or directory/)
  // A file that is written to all the time can never be read consistently.
  const source = await cluster.file('busy', sampleBytes('busy', 40 * MIB))
  let isOver = false
  const writing = (async () => {
    for (let turn = 0; !isOver; turn++) await writeFile(source, sampleBytes(String(turn), 100), { flag: 'r+' })
  })()
  // On a busy machine the writer may pause for a whole read, and that send rightly succeeds.
  await until('a send fails', async () => {
    const { code, stderr } = await sender!.cli('send', source, '--to', 'all', '--detach')
    if (code === 0) return false
    assert.equal(code, 1, stderr)
    assert.match(stderr, /changed while it was read/)
    return true
  }).finally(() => (isOver = true))
  await writing
})
