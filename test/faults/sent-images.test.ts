/** `image send` under faults. A slow member keeps each delivery running until the fault has happened. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SampleArchive } from '#src/agent/images/archives/testing/sample-archives.js'
import { digestOf } from '#src/agent/images/distribution/oci-manifest.js'
import { Cluster, KIB, MIB, receiptOf, sampleBytes, until, type Agent } from '../testing/cluster.ts'
import { get } from '../testing/mirror-client.ts'

const REPOSITORY = 'registry.example.com/app'

test('a sent image survives faults, or leaves the former one in place', async (t) => {
  const cluster = await Cluster.open(t)
  const flags: Record<string, string[]> = { slow: ['--download-rate', '4mbit'], small: ['--quota', '2MiB'] }
  const agents = await cluster.startAll(['origin', 'quick', 'slow', 'small'], (name) => ({ flags: flags[name] ?? [] }))
  const [origin, quick, slow, small] = agents as [Agent, Agent, Agent, Agent]
  /** Starts the delivery of an image with one layer, whose bytes are derived from the order's id. */
  const begin = async (id: string, bytes: number, to: string): Promise<void> => {
    const layer = sampleBytes(id, bytes)
    const config = Buffer.from(JSON.stringify({ rootfs: { type: 'layers', diff_ids: [digestOf(layer)] }, id }))
    const archive = new SampleArchive()
    const file = await cluster.file(
      id,
      await archive.put('manifest.json', [archive.dockerImage({ config, layers: [layer] }, [REPOSITORY])]).tar(),
    )
    const { code, stderr } = await origin.cli('image', 'send', file, '--to', to, '--id', id, '--detach')
    assert.equal(code, 0, stderr)
  }
  /** Returns the id of the order whose image an agent serves, after verifying the image's layer. */
  const servedBy = async (agent: Agent): Promise<string> => {
    const { config, layers } = JSON.parse((await get(agent, `/v2/${REPOSITORY}/manifests/latest`)).toString())
    assert.equal(digestOf(await get(agent, `/v2/${REPOSITORY}/blobs/${layers[0].digest}`)), layers[0].digest)
    return JSON.parse((await get(agent, `/v2/${REPOSITORY}/blobs/${config.digest}`)).toString()).id
  }
  const untilUnderWay = (id: string): Promise<void> =>
    until('the layer is under way', async () => (await origin.haveBytes(id, 'slow')) > 256 * KIB)
  const setRate = (rate: string): Promise<unknown> => slow.cli('rate', '--download', rate)

  await begin('first', 100 * KIB, 'all')
  assert.equal((await origin.ended('first')).state, 'done')

  await t.test("when an image exceeds a member's quota, the receipt says so and the previous image stays", async () => {
    await begin('large', 4 * MIB, 'name=small')
    assert.equal(receiptOf(await origin.ended('large'), 'small').error?.code, 'quota-exceeded')
    assert.equal(await servedBy(small), 'first')
  })

  await t.test('a cancelled order does not move the tag, and an older order does not take it from a newer one', async () => {
    await begin('cancelled', 64 * MIB, 'name=slow')
    await untilUnderWay('cancelled')
    await origin.cli('deliveries', 'cancel', 'cancelled')
    assert.equal(await servedBy(slow), 'first')
    await begin('older', 64 * MIB, 'name=slow')
    await untilUnderWay('older')
    await begin('newer', KIB, 'name=slow')
    assert.equal((await origin.ended('newer')).state, 'done')
    await setRate('0')
    assert.equal(receiptOf(await origin.ended('older'), 'slow').error?.code, 'delivery-superseded')
    assert.equal(await servedBy(slow), 'newer')
    await setRate('4mbit')
  })

  await t.test('when both sender and receiver are killed, the delivery resumes after they restart', async () => {
    await begin('resumed', 32 * MIB, 'name=slow')
    await untilUnderWay('resumed')
    await Promise.all([origin.end('SIGKILL'), slow.end('SIGKILL')])
    await slow.start()
    await origin.start()
    await setRate('0')
    assert.equal((await origin.ended('resumed')).state, 'done')
    assert.equal(await servedBy(slow), 'resumed')
    await setRate('4mbit')
    await cluster.joined(...agents)
  })

  await t.test('a member gets the rest from another when the origin is gone for good', async () => {
    await begin('inherited', 32 * MIB, 'name=slow,name=quick')
    await until('one member has it', async () =>
      (await origin.delivery('inherited')).members.some(({ receipt }) => receipt?.status === 'done'),
    )
    await origin.end('SIGKILL')
    await setRate('0')
    assert.equal((await quick.ended('inherited')).state, 'done')
    assert.equal(await servedBy(slow), 'inherited')
  })
})
