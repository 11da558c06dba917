/** A file that is edited while it is sent: all receivers get one version, or are told why not. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import test from 'node:test'
import type { Delivery } from './sending/sent-deliveries.ts'
import { Bed, KIB, receiptOf } from './testing/test-bed.ts'
import { filesIdle, passUntil, until } from '../../../system/testing/test-time.ts'

/** n2 has the first version, n3 a part of it; then the file has another one, and its sender starts anew without the first. */
async function editWhileSent(bed: Bed): Promise<{ old: Buffer; edited: Buffer; again: () => Promise<Delivery> }> {
  const [old, edited] = [randomBytes(6 * KIB), randomBytes(6 * KIB)]
  const source = await bed.file('f', old)
  bed.cluster.pieceGate = (node, piece) => (node === 'n3' && piece === 2 ? new Promise(() => undefined) : Promise.resolve())
  const delivery = await bed.of('n1').send({ source, selector: 'all', id: 'd', dest: 'f' })
  await until(() => delivery.info().members.some(({ receipt }) => receipt?.status === 'done'))
  bed.crash('n1')
  bed.crash('n3')
  bed.cluster.pieceGate = undefined
  bed.cluster.disks.get('n1')?.contents.clear()
  await writeFile(source, edited)
  const again = async (): Promise<Delivery> => {
    await bed.start('n1', { role: 'web' })
    await bed.start('n3', { role: 'web' })
    return bed.of('n1').find('d')!
  }
  return { old, edited, again }
}

test('a waiting member gets the same version from the members that have it', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'n3'])
  const { old, again } = await editWhileSent(bed)
  const delivery = await again()
  await passUntil(bed.clock, () => delivery.info().state !== 'running')
  assert.equal(delivery.info().state, 'done', JSON.stringify(delivery.info()))
  for (const name of ['n2', 'n3']) assert.deepEqual(await bed.delivered(name, 'f'), old)
})

test('the remaining members fail if the version that some got is lost', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'n3'])
  const { old, again } = await editWhileSent(bed)
  bed.node('n2').disk.contents.clear()
  const delivery = await again()
  await passUntil(bed.clock, () => delivery.info().state !== 'running')
  assert.equal(receiptOf(delivery.info(), 'n3').error?.code, 'path-changed')
  assert.deepEqual(await bed.delivered('n2', 'f'), old)
  await assert.rejects(bed.delivered('n3', 'f'))
})

test('if no member has reported the first version, all get the new one, including a member that had the first', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2', 'n3'])
  const [old, edited] = [randomBytes(6 * KIB), randomBytes(6 * KIB)]
  const source = await bed.file('f', old)
  bed.cluster.pieceGate = (node, piece) => (node === 'n3' && piece === 2 ? new Promise(() => undefined) : Promise.resolve())
  const { address } = bed.node('n1')
  bed.cluster.outputGate = async () => void bed.cluster.cuts.add(`${address} ${bed.node('n2').address}`)
  await bed.of('n1').send({ source, selector: 'all', id: 'd', dest: 'f' })
  // n2 has it in place, and can tell nobody.
  await until(() => bed.node('n2').outputs === 1)
  bed.crash('n1')
  bed.crash('n3')
  bed.cluster.setStatus('n2', 'dead')
  bed.cluster.pieceGate = undefined
  bed.cluster.outputGate = undefined
  bed.cluster.disks.get('n1')?.contents.clear()
  await writeFile(source, edited)
  await bed.start('n1', { role: 'web' })
  await bed.start('n3', { role: 'web' })
  const delivery = bed.of('n1').find('d')!
  await passUntil(bed.clock, () => delivery.info().members.some(({ receipt }) => receipt?.status === 'done'))
  assert.deepEqual(await bed.delivered('n3', 'f'), edited)
  bed.cluster.cuts.clear()
  bed.cluster.setStatus('n2', 'alive')
  await passUntil(bed.clock, () => delivery.info().state !== 'running')
  assert.equal(delivery.info().state, 'done', JSON.stringify(delivery.info()))
  assert.deepEqual(await bed.delivered('n2', 'f'), edited)
})

test('a sender that has the content only as a twin after its restart offers it by its content id', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  const bytes = randomBytes(6 * KIB)
  bed.crash('n2')
  const first = await bed.of('n1').send({ source: await bed.file('f', bytes), selector: 'all', id: 'd', dest: 'f', timeoutMs: 600_000 })
  await until(() => first.info().contentId !== undefined)
  await filesIdle()
  bed.crash('n1')
  bed.node('n1').find(first.info().contentId!)!.aliases.length = 0
  await bed.start('n1', { role: 'web' })
  await bed.start('n2', { role: 'web' })
  const delivery = bed.of('n1').find('d')!
  await passUntil(bed.clock, () => delivery.info().state !== 'running')
  assert.deepEqual(await bed.delivered('n2', 'f'), bytes)
})
