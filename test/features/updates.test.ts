/** The next version of a file or directory travels as a difference, in a secured cluster with an outbound member. */
import assert from 'node:assert/strict'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import type { DeliveryInfo } from '#src/agent/deliveries/orders/delivery-info.js'
import { tarOf } from '#src/core/differences/testing/tar-fixture.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { appFiles } from '../testing/app-builds.ts'
import { Cluster, KIB, MIB, receiptOf, sampleBytes, until, type Agent } from '../testing/cluster.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'

const filesOf = appFiles('app', 60)
const archive = (build: number): Buffer => gzipSync(tarOf(filesOf(build)))

/** Bytes that do not compress, with a change in each chunk. */
function table(name: string, version: number, bytes = 512 * KIB): Buffer {
  const rows = sampleBytes(name, bytes)
  for (let at = 0; at < bytes; at += 8 * KIB) rows[at] = version
  return rows
}

function assertDifference(delivery: DeliveryInfo, members: readonly Agent[], dest: string, bytes: Buffer): void {
  for (const member of members) {
    const { status, difference, noDifference, receivedBytes, totalBytes } = receiptOf(delivery, member.name)
    assert.deepEqual([status, noDifference], ['done', undefined], JSON.stringify(delivery))
    assert.ok(difference !== undefined && receivedBytes === difference.bytes && receivedBytes < totalBytes / 10, JSON.stringify(delivery))
    assert.ok(readFileSync(member.received(dest)).equals(bytes))
  }
}

test('updates of files', async (t) => {
  const cluster = await Cluster.open(t)
  const secured = new SecuredCluster(cluster)
  const auto = ['--differences', 'auto']
  const seed = await cluster.start('seed', { flags: auto, dataDirectory: await secured.directory('seed', 'seed') })
  const outbound = await secured.outbound('shop', 'a', [seed.swarm])
  const members = await Promise.all([
    ...['a', 'b'].map(async (name) => cluster.start(name, { join: [seed], flags: auto, dataDirectory: await secured.directory(name) })),
    cluster.start('shop', { ...outbound, flags: [...outbound.flags, ...auto] }),
  ])
  const [a, b, shop] = members as [Agent, Agent, Agent]
  await cluster.joined(seed, ...members)
  const order = (source: string, dest: string, fields: object = {}): Promise<DeliveryInfo> =>
    seed.api('POST', '/v1/deliveries?reply=end', { source, dest, selector: 'all', here: false, differences: 'always', ...fields })
  const kept = (contentId = ''): Promise<void> =>
    until('the sender has kept the version', async () => {
      const names = await readdir(path.join(seed.dataDirectory, 'kept-versions')).catch(() => [])
      return names.some((name) => name.endsWith(contentId))
    })
  /** Overwrites the source, as a build does. A source of more than 1 MiB is not in the store, and has to be kept. */
  const send = async (dest: string, bytes: Buffer, fields: object = {}): Promise<DeliveryInfo> => {
    const delivery = await order(await cluster.file('source', bytes), dest, fields)
    if (bytes.length > MIB) await kept(delivery.contentId)
    return delivery
  }

  await t.test('a rebuilt tar.gz costs its changes, and the summary and why say so', async () => {
    await send('app.tgz', archive(1))
    const delivery = await send('app.tgz', archive(2))
    assertDifference(delivery, members, 'app.tgz', archive(2))
    assert.ok(delivery.sentBytes > 0 && delivery.sentBytes < archive(2).length / 2, JSON.stringify(delivery))
    const sentence = /(a|b|shop), (a|b|shop), (a|b|shop) got a difference of [\d.]+ KiB for/
    assert.match((await seed.cli('deliveries', 'show', delivery.id)).stdout, sentence)
    assert.match((await seed.cli('why', delivery.id)).stdout, sentence)
  })

  await t.test('a limited token gets a difference only from a version that it has sent itself', async () => {
    const made = await seed.cli('token', 'create', '--role', 'deliver', '--name', 'ci', '--to', 'a', '--dest', 'settings')
    const tokenFile = await cluster.file('token', Buffer.from(/pca1\.\S+/.exec(made.stdout + made.stderr)![0]))
    await send('settings', table('settings', 1), { selector: 'a' })
    const differences = []
    for (const version of [2, 3]) {
      const words = [
        'send',
        await cluster.file('guess', table('settings', version)),
        '--to',
        'a',
        '--dest',
        'settings',
        '--id',
        `g${version}`,
      ]
      const { code, stderr } = await seed.cli(...words, '--differences', 'always', '--token-file', tokenFile)
      assert.equal(code, 0, stderr)
      differences.push(receiptOf(await seed.api('GET', `/v1/deliveries/g${version}`), 'a').difference !== undefined)
    }
    assert.deepEqual(differences, [false, true])
  })

  await t.test("a get does not reach the agent's own state", async () => {
    const { contentId } = await send('consent', Buffer.from('yes'))
    const get = a.api('POST', '/v1/gets?reply=end', { source: contentId, output: path.join(a.dataDirectory, 'program') })
    assert.match(JSON.stringify(await get.catch(String)), /keeps its own state there/)
    assert.ok(!(await readdir(a.dataDirectory)).includes('program'))
  })

  await t.test('members with different versions each get a difference, and one whose file was edited gets chunks', async () => {
    const version = (number: number): Buffer => table('mixed', number, 1280 * KIB)
    const first = await send('mixed', version(1))
    for (const number of [2, 3]) await send('mixed', version(number), { selector: 'name=a,name=b' })
    writeFileSync(b.received('mixed'), 'x')
    const delivery = await send('mixed', version(4))
    assertDifference(delivery, [a, shop], 'mixed', version(4))
    assert.equal(receiptOf(delivery, 'shop').difference?.from, first.contentId)
    assert.deepEqual([receiptOf(delivery, 'b').status, receiptOf(delivery, 'b').noDifference], ['done', 'edited'])
    assert.ok(readFileSync(b.received('mixed')).equals(version(4)))
  })

  await t.test(variation('a file under the name of its new version comes from the one beside it'), async () => {
    await send('shop-1.9.war', table('war', 1))
    assertDifference(await send('shop-1.10.war', table('war', 2)), members, 'shop-1.10.war', table('war', 2))
  })

  await t.test(variation("in a release, renamed files and many small ones come from the last release's files"), async () => {
    const release = async (build: number): Promise<DeliveryInfo> => {
      rmSync(path.join(cluster.directory, 'site'), { recursive: true, force: true })
      await cluster.file(`site/main.${build}f3a9c1e.js`, table('script', build))
      for (let file = 0; file < 40; file++) await cluster.file(`site/pages/${file}`, table(`page ${file}`, build, 3000))
      return order(path.join(cluster.directory, 'site'), 'site', { release: true })
    }
    await release(1)
    assertDifference(await release(2), members, 'site/current/main.2f3a9c1e.js', table('script', 2))
  })

  await t.test(variation('a directory with one edited file gets the other files from the difference'), async () => {
    const tree = async (version: number): Promise<DeliveryInfo> => {
      for (const name of ['first', 'second']) await cluster.file(`tree/${name}`, table(name, version, 1536 * KIB))
      const delivery = await order(path.join(cluster.directory, 'tree'), 'tree', { selector: 'name=a' })
      await kept(delivery.contentId)
      return delivery
    }
    await tree(1)
    rmSync(a.received('tree/second'))
    const { status, noDifference, receivedBytes, totalBytes } = receiptOf(await tree(2), 'a')
    assert.deepEqual([status, noDifference, receivedBytes < 0.75 * totalBytes], ['done', 'edited', true])
    for (const name of ['first', 'second']) assert.ok(readFileSync(a.received(`tree/${name}`)).equals(table(name, 2, 1536 * KIB)))
  })

  await t.test(variation('a member that had the new version elsewhere, and has lost it, gets a difference'), async () => {
    const [only, lost] = [{ selector: 'name=a' }, (version: number): Buffer => table('lost', version, 1280 * KIB)]
    await send('kept', lost(1), only)
    const { source } = await send('lost', lost(2), only)
    rmSync(a.received('lost'))
    assertDifference(await order(source, 'kept', only), [a], 'kept', lost(2))
  })

  await t.test(variation('a difference that would save nothing is given up, and the receipt says so'), async () => {
    await send('packed', table('packed', 1), { selector: 'name=a' })
    const { status, noDifference } = receiptOf(await send('packed', table('repacked', 1), { selector: 'name=a' }), 'a')
    assert.deepEqual([status, noDifference], ['done', 'given-up'])
    assert.ok(readFileSync(a.received('packed')).equals(table('repacked', 1)))
  })

  await t.test(variation('the next version at a URL comes as a difference'), async () => {
    let version = 1
    const server = createServer((_, response) => response.end(table('url', version))).listen(0, '127.0.0.1')
    t.after(() => server.close())
    await until('it listens', () => server.listening)
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/prices`
    await order(url, 'prices')
    version = 2
    assertDifference(await order(url, 'prices'), members, 'prices', table('url', 2))
  })

  await t.test(variation('with --differences off, an update travels as chunks'), async () => {
    await send('plain', table('plain', 1))
    const { code, stdout } = await seed.cli(
      'send',
      await cluster.file('source', table('plain', 2)),
      '--to',
      'name=a',
      '--dest',
      'plain',
      '--differences',
      'off',
    )
    assert.deepEqual([code, /512 KiB received/.test(stdout), /difference/.test(stdout)], [0, true, false], stdout)
  })

  await t.test(variation('at a limited rate a difference needs no flag, unless the versions are unlike'), async () => {
    const slow = { selector: 'name=b', differences: 'auto', rateBytesPerSec: 700_000 }
    await send('slow', table('slow', 1), { selector: 'name=b' })
    assertDifference(await send('slow', table('slow', 2), slow), [b], 'slow', table('slow', 2))
    const { status, noDifference, receivedBytes } = receiptOf(await send('slow', table('other', 3), slow), 'b')
    assert.deepEqual([status, noDifference, receivedBytes], ['done', 'unlike', 512 * KIB])
  })

  await t.test(variation('when the kept versions are lost, an update says why it has no difference'), async () => {
    await send('collected', table('collected', 1, 1280 * KIB), { selector: 'name=a' })
    const source = await cluster.file('source', table('collected', 2, 1280 * KIB))
    rmSync(path.join(seed.dataDirectory, 'kept-versions'), { recursive: true })
    const receipt = receiptOf(await order(source, 'collected', { selector: 'name=a' }), 'a')
    assert.equal(receipt.status, 'done')
    assert.match(receipt.noDifference ?? '', /^(not-kept|failed|given-up)$/)
    assert.ok(readFileSync(a.received('collected')).equals(readFileSync(source)))
  })
})
