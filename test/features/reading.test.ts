/** Reading a content on a node while it is still on its way there. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test, type TestContext } from 'node:test'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, MIB, until, type Agent } from '../testing/cluster.ts'

const BYTES = 24 * MIB

interface Arriving {
  readonly sender: Agent
  readonly receiver: Agent
  readonly bytes: Buffer
  /** Where the receiver gives its bytes. */
  readonly url: string
  readonly id: string
  readonly deliveryId: string
}

/** A delivery of 24 MiB from a node that sends 1 MB/s, of which the receiver has the beginning. */
async function arriving(t: TestContext): Promise<Arriving> {
  const cluster = await Cluster.open(t)
  const sender = await cluster.start('n1', { flags: ['--upload-rate', '1MB'] })
  const receiver = await cluster.start('n2', { join: [sender] })
  await cluster.joined(sender, receiver)
  // The bytes are text, because a command's output is read as text.
  const bytes = Buffer.from(randomBytes(BYTES / 2).toString('hex'))
  const file = await cluster.file('release', bytes)
  const ordered = await sender.cli('send', file, '--to', 'all', '--no-here', '--dest', 'release', '--detach', '--json')
  assert.equal(ordered.code, 0, ordered.stderr)
  const deliveryId = (JSON.parse(ordered.stdout) as { id: string }).id
  let id = ''
  await until('the receiver has some of it', async () => {
    const [content] = await receiver.contents()
    id = content?.id ?? ''
    return (content?.haveBytes ?? 0) > 0
  })
  return { sender, receiver, bytes, url: `http://${receiver.http}/v1/contents/${id}/data`, id, deliveryId }
}

test('all of it is read as it comes, and its end long before the rest is here', async (t) => {
  const { sender, receiver, bytes, url, id } = await arriving(t)
  const command = receiver.startCli('get', id, '-o', '-')
  const whole = fetch(url).then(async (answer) => ({ status: answer.status, body: Buffer.from(await answer.arrayBuffer()) }))
  const end = await fetch(url, { headers: { range: `bytes=-${MIB}` } })
  assert.equal(end.status, 206)
  assert.equal(end.headers.get('content-range'), `bytes ${BYTES - MIB}-${BYTES - 1}/${BYTES}`)
  assert.ok(Buffer.from(await end.arrayBuffer()).equals(bytes.subarray(-MIB)))
  assert.equal((await receiver.contents())[0]?.state, 'partial', 'the end came first')
  await until('the command has written some of it', () => command.printed() !== '')
  assert.equal((await receiver.contents())[0]?.state, 'partial')
  await sender.api('PUT', '/v1/rates', { upload: '0' })
  const { status, body } = await whole
  assert.equal(status, 200)
  assert.ok(body.equals(bytes))
  const { code, stdout, stderr } = await command.result
  assert.equal(code, 0, stderr)
  assert.ok(stdout === bytes.toString())
})

test(variation('a reader is told when its content stops arriving'), async (t) => {
  const { sender, url, deliveryId } = await arriving(t)
  const answer = await fetch(url)
  assert.equal(answer.status, 200)
  assert.equal((await sender.cli('delivery', 'cancel', deliveryId)).code, 0)
  await assert.rejects(answer.arrayBuffer(), 'the body ends early')
  await until('nothing is on its way', async () => {
    const late = await fetch(url)
    if (late.status === 200) {
      await late.body?.cancel()
      return false
    }
    assert.equal(late.status, 409)
    assert.equal(((await late.json()) as { error: { code: string } }).error.code, 'content-incomplete')
    return true
  })
})
