/** A rebuilt layer is sent as its difference from an older build. It must come out bit for bit, even if an input is damaged or removed. */
import assert from 'node:assert/strict'
import { open, readdir, readlink, stat } from 'node:fs/promises'
import { test } from 'node:test'
import { AppBuilds, differenceTo, type Build } from '../testing/app-builds.ts'
import { KIB, MIB, until, type Agent } from '../testing/cluster.ts'
import { damage, startMirrors } from '../testing/mirror-client.ts'

const DAMAGED_CHUNKS = 'polycast_store_damaged_chunks_total'
/** The most builds that a test tries before one has to arrive as a difference. */
const MAX_TRIES = 5

function rebuilds(agent: Agent, outcome: string): Promise<number> {
  return agent.metric(`polycast_mirror_rebuilds_total{outcome="${outcome}"}`)
}

/**
 * The streams into which an agent has split the older layer, largest first. Their files are unlinked, so they are reached through /proc.
 */
async function streamsOf({ pid, dataDirectory }: Agent): Promise<{ file: string; size: number }[]> {
  const streams = []
  for (const descriptor of await readdir(`/proc/${pid}/fd`)) {
    const file = `/proc/${pid}/fd/${descriptor}`
    const target = await readlink(file).catch(() => '') // closed meanwhile
    if (target.startsWith(dataDirectory) && /\/[0-9a-f]{16} \(deleted\)$/.test(target))
      streams.push({ file, size: (await stat(file)).size })
  }
  return streams.toSorted((a, b) => b.size - a.size)
}

async function flipBit(file: string, at: number): Promise<void> {
  await using handle = await open(file, 'r+')
  const { buffer } = await handle.read(Buffer.alloc(1), 0, 1, at)
  await handle.write(Buffer.of(buffer[0]! ^ 1), 0, 1, at)
}

test('rebuilt layers on two agents', async (t) => {
  const { registry, agents } = await startMirrors(t, 2)
  const [first, second] = agents as [Agent, Agent]
  const app = new AppBuilds(registry)
  let last = app.push()
  for (const agent of agents) await app.pull(agent, last)

  /** Pulls the next build at the first agent, and waits until its difference is whole there. */
  const prepare = async (): Promise<Build> => {
    last = app.push()
    await app.pull(first, last)
    await until('the difference is made', async () => (await differenceTo(first, last))?.state === 'complete')
    return last
  }

  await t.test('a node that comes later gets the difference', async () => {
    // If the machine is too busy to answer in time, the whole layer is sent instead. The test then tries again with the next build.
    const shares: number[] = []
    while ((shares.at(-1) ?? 1) > 0.025) {
      assert.ok(shares.length < MAX_TRIES, `of the layers came ${shares.join(', ')}`)
      const build = await prepare()
      const before = await second.metric('polycast_link_received_bytes_total')
      await app.pull(second, build)
      shares.push(((await second.metric('polycast_link_received_bytes_total')) - before) / build.layer.length)
    }
    assert.ok((await second.metric('polycast_mirror_bytes_total{from="difference"}')) > 0)
    await until('the rebuild is counted', async () => (await rebuilds(second, 'done')) > 0)
  })

  await t.test('a plain tar comes as its difference to a gzip layer', async () => {
    const before = await rebuilds(second, 'done')
    await app.pullTogether(app.push(undefined, true), [first, second])
    await until('the rebuild is counted', async () => (await rebuilds(second, 'done')) > before)
    assert.equal(await second.metric('polycast_swarm_bad_bytes_total'), 0)
  })

  await t.test('when a bit of the older layer is flipped, the pull still gets the right layer', async () => {
    await damage(second, last.layer, MIB / 2)
    last = app.push()
    await app.pullTogether(last, [first, second], () =>
      until('the damage is counted', async () => (await second.metric(DAMAGED_CHUNKS)) > 0),
    )
  })

  await t.test('when a bit of the difference is flipped, the pull still gets the right layer', async () => {
    // Here too the whole layer may arrive before the difference is requested, so the test tries several builds.
    for (let tries = 0; (await first.metric(DAMAGED_CHUNKS)) === 0; tries++) {
      assert.ok(tries < MAX_TRIES, 'the damage is counted')
      const build = await prepare()
      await flipBit((await differenceTo(first, build))!.path, 1000)
      await app.pull(second, build)
      assert.equal(registry.count('GET', build.blob), 1)
    }
    assert.equal(await rebuilds(second, 'stalled'), 0, 'the client did not wait for a timeout')
  })

  await t.test('when a bit of an unpacked stream is flipped, the pull still gets the right layer', async () => {
    const noticed = async (): Promise<number> =>
      (await second.metric('polycast_swarm_bad_bytes_total')) + (await rebuilds(second, 'damaged'))
    const before = await noticed()
    // The new build moves the first files to the end of the layer. Their streams are then written at once, but read only when the registry
    // has sent the rest.
    last = app.push((files) => [...files.slice(20), ...files.slice(0, 20)])
    await app.pullTogether(last, [first, second], async () => {
      await until('the older layer is taken apart', async () => ((await streamsOf(second))[0]?.size ?? 0) > 200 * KIB)
      await flipBit((await streamsOf(second))[0]!.file, 50 * KIB)
    })
    await until('the damage is counted', async () => (await noticed()) > before)
  })

  await t.test('when the older layer is removed during a rebuild, the pull still gets the right layer', async () => {
    const older = await second.contents()
    await app.pullTogether(app.push(), [first, second], async () => {
      for (const { id } of older) await second.api('DELETE', `/v1/contents/${id}?force=true`)
    })
  })
})
