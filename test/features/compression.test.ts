/** Compression as an operator sees it. A limit on the rate makes the links on loopback slow. */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import type { UploadedEvent } from '#src/cli/send/upload/path-upload.js'
import { Cluster, eventsOf, hashOf, MIB, receiptOf, sampleText, sha256, type Agent } from '../testing/cluster.ts'

const BYTES = 2 * MIB

test('text crosses slow links compressed, unless an order or an agent says otherwise', async (t) => {
  const cluster = await Cluster.open(t)
  const flags = (name: string): string[] => ['--upload-rate', '2MB', ...(name === 'plain' ? ['--no-compress'] : [])]
  const [sender, member, plain] = (await cluster.startAll(['s', 'n1', 'plain'], (name) => ({ flags: flags(name) }))) as [
    Agent,
    Agent,
    Agent,
  ]
  const send = async (at: Agent, id: string, to: string, ...more: string[]): Promise<string> => {
    const { code, stdout, stderr } = await at.cli('send', await cluster.file(id, sampleText(id, BYTES)), '--to', to, '--id', id, ...more)
    assert.equal(code, 0, stderr)
    return stdout
  }

  await t.test('receipts and the summary report the compressed size, while the other counters stay uncompressed', async () => {
    assert.match(
      await send(sender, 'dump', 'name=n1'),
      /2\.0 MiB received as \S+ \S+ compressed[^]*crossed the links, compressed from 2\.0 MiB/,
    )
    const delivery = await sender.delivery('dump')
    const { receivedBytes, wireBytes } = receiptOf(delivery, 'n1')
    assert.ok(receivedBytes === BYTES && delivery.sentBytes >= BYTES && wireBytes! < BYTES / 2, JSON.stringify(delivery))
    assert.ok((await member.metric('polycast_link_received_bytes_total')) < BYTES / 2)
    assert.equal(await hashOf(member.received('dump')), sha256(sampleText('dump', BYTES)))
  })

  await t.test('a get from a member that has the content is compressed', async () => {
    await send(plain, 'held', 'name=n1')
    const { contentId } = await plain.delivery('held')
    await plain.api('DELETE', `/v1/contents/${contentId}?force=true`)
    assert.match((await sender.cli('get', contentId!)).stdout, /received as \S+ \S+ compressed/)
  })

  await t.test('--no-compress of an order or of an agent keeps the bytes plain', async () => {
    assert.doesNotMatch(await send(sender, 'by-order', 'all', '--no-compress'), /compressed/)
    assert.doesNotMatch(await send(sender, 'to-agent', 'name=plain'), /compressed/)
    assert.doesNotMatch(await send(plain, 'from-agent', 'all'), /compressed/)
  })

  await t.test('an undo is not compressed if the restored release or the ordering agent has --no-compress', async () => {
    const isUndoCompressed = async (at: Agent, dest: string, ...more: string[]): Promise<boolean> => {
      await send(sender, `${dest}-1`, 'name=n1', '--dest', dest, '--release', ...more)
      await send(sender, `${dest}-2`, 'name=n1', '--dest', dest, '--release')
      const { contentId } = await sender.delivery(`${dest}-1`)
      await rm(member.received(`${dest}/releases/${contentId!.slice(0, 12)}`), { recursive: true })
      const undone = eventsOf(await at.cli('undo', `${dest}-2`, '--json')).at(-1)
      assert.ok(undone?.event === 'done')
      const { receivedBytes, wireBytes } = receiptOf(undone.delivery, 'n1')
      assert.ok(receivedBytes > 0)
      return wireBytes !== undefined
    }
    assert.equal(await isUndoCompressed(sender, 'usual'), true)
    assert.equal(await isUndoCompressed(sender, 'by-target', '--no-compress'), false)
    assert.equal(await isUndoCompressed(plain, 'by-agent'), false)
  })

  await t.test('an upload is compressed, unless the order or the agent says otherwise', async () => {
    const upload = async (at: Agent, id: string, ...more: string[]): Promise<UploadedEvent> =>
      JSON.parse((await send(at, id, 'name=n1', '--upload', '--json', ...more)).split('\n')[0]!) as UploadedEvent
    const { uploadedBytes, wireBytes } = await upload(sender, 'build')
    assert.ok(uploadedBytes === BYTES && wireBytes! < BYTES, `${wireBytes} of ${uploadedBytes}`)
    assert.equal(await hashOf(member.received('build')), sha256(sampleText('build', BYTES)))
    assert.equal((await upload(sender, 'build-2', '--no-compress')).wireBytes, undefined)
    assert.equal((await upload(plain, 'build-3')).wireBytes, undefined)
  })
})
