/** Bytes go bad in the store of a running agent. Gets, deliveries and pulls end with the right bytes, or fail and name the disk. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import { digestOf } from '#src/agent/images/distribution/testing/mock-registry.js'
import { answer, serve, UnrulyServer } from '#src/agent/transfer/sources/testing/unruly-server.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { hashOf, MIB, receiptOf, sampleText, sha256, until, type Agent } from '../testing/cluster.ts'
import { get, startMirrors } from '../testing/mirror-client.ts'

/** Changes a content in many places, and keeps the size and the mtime of its file. */
async function rot(agent: Agent, totalBytes: number): Promise<void> {
  const { path: file } = (await agent.contents()).find((one) => one.totalBytes === totalBytes && one.state === 'complete')!
  const [bytes, time] = [await readFile(file), path.join(agent.dataDirectory, '..', 'time')]
  for (let at = MIB; at < bytes.length; at += MIB / 2) bytes.write('rotten', at)
  execFileSync('touch', ['-r', file, time])
  await writeFile(file, bytes)
  execFileSync('touch', ['-r', time, file])
}

test('a holder whose disk changes bytes, and a member', async (all) => {
  const { cluster, registry, agents } = await startMirrors(all, 2)
  const [holder, member] = agents as [Agent, Agent]
  const server = await UnrulyServer.start()
  all.after(() => server.close())
  let count = 0
  /** A URL whose only copy in the cluster is damaged. Contents are told apart by their lengths. */
  const rottenUrl = async () => {
    const [name, bytes] = [`file${++count}`, sampleText(`file${count}`, 6 * MIB + count)]
    server.on(`/${name}`, serve({ bytes, etag: '"1"' }))
    const url = server.url(`/${name}`).href
    const id = (await holder.get(url)).result!.contentId
    await rot(holder, bytes.length)
    return { name, bytes, url, id }
  }
  const namesDisk = new RegExp(`The copy in ${holder.dataDirectory}/contents/\\w+ on the disk of n1 is damaged`)

  await all.test('a get writes the right bytes to a file, to standard output and to a pipe', async () => {
    const [toFile, toStdout, toPipe] = [await rottenUrl(), await rottenUrl(), await rottenUrl()]
    const [file, pipe] = [path.join(cluster.directory, 'file'), path.join(cluster.directory, 'pipe')]
    execFileSync('mkfifo', [pipe])
    const [piped, ...results] = await Promise.all([
      hashOf(pipe),
      holder.cli('get', toFile.url, '-o', file),
      holder.cli('get', toStdout.url, '-o', '-'),
      holder.cli('get', toPipe.url, '-o', pipe),
    ])
    for (const { code, stderr } of results) assert.equal(code, 0, stderr)
    assert.deepEqual(
      [await hashOf(file), sha256(Buffer.from(results[1].stdout)), piped],
      [toFile, toStdout, toPipe].map(({ bytes }) => sha256(bytes)),
    )
  })

  for (const receiver of agents)
    await all.test(variation(`a delivery to ${receiver.name} reads the source again, and the new copy keeps the pin`), async () => {
      const { name, bytes, url, id } = await rottenUrl()
      await holder.api('PUT', `/v1/contents/${id}/pin`)
      const receipt = receiptOf(await holder.send(url, { selector: `name=${receiver.name}` }), receiver.name)
      assert.equal(receipt.status, 'done', receipt.error?.message)
      assert.equal(await hashOf(receiver.received(name)), sha256(bytes))
      await until('the pin', async () => (await holder.contents()).some((one) => one.id === id && one.pinned && one.state === 'complete'))
    })

  await all.test(variation("a member's pull gets a layer from the registry if its only holder's copy is damaged"), async () => {
    const layer = sampleText('layer', 5 * MIB)
    registry.push('team/app', 'v1', [layer])
    const blob = `/v2/team/app/blobs/${digestOf(layer)}`
    await get(holder, blob)
    await until('the layer is stored', async () => (await holder.contents()).some((one) => one.isForImages && one.state === 'complete'))
    await rot(holder, layer.length)
    assert.ok((await get(member, blob)).equals(layer))
  })

  await all.test('content verify finds the damage, and a pinned content is fetched from a member at once', async () => {
    const bytes = sampleText('pinned', 4 * MIB)
    server.on('/pinned', serve({ bytes, etag: '"1"' }))
    const id = (await holder.get(server.url('/pinned').href)).result!.contentId
    await member.get(id)
    await member.api('PUT', `/v1/contents/${id}/pin`)
    await rot(member, bytes.length)
    const { code, stdout } = await member.cli('content', 'verify')
    assert.deepEqual([code, stdout.includes(`${id} DAMAGED`)], [1, true])
    await until('it is whole', async () => (await member.contents()).some((one) => one.id === id && one.state === 'complete'))
    assert.equal((await member.cli('content', 'verify', id)).code, 0)
  })

  await all.test(variation('without a good copy, gets and deliveries fail and name the disk'), async () => {
    const [here, there, sent, gone] = [await rottenUrl(), await rottenUrl(), await rottenUrl(), await rottenUrl()]
    const { code, stderr } = await holder.cli('get', here.id, '-o', path.join(cluster.directory, 'never'))
    assert.equal(code, 1)
    assert.match(stderr, namesDisk)
    assert.match((await member.get(there.id)).error!.message, namesDisk)
    assert.match(receiptOf(await holder.send(sent.id, { selector: 'name=n2' }), 'n2').error!.message, namesDisk)
    await holder.cli('content', 'verify', gone.id)
    server.on(`/${gone.name}`, answer(404))
    assert.match((await holder.get(gone.url)).error!.message, namesDisk)
  })

  await all.test(variation('the log, the metrics, status and the doctor of another member tell of the damage'), async () => {
    assert.ok(holder.logged('store-damaged').length > 0 && (await holder.metric('polycast_store_damaged_chunks_total')) > 0)
    for (const { stdout } of await Promise.all([holder.cli('status'), member.cli('doctor', 'n1')]))
      assert.match(stdout, /The store of n1 has found damaged chunks/)
  })
})
