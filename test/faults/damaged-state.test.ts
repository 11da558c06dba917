/** A disk damages one file of each kind while the agent is stopped. Damaged secrets stop the start. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import type { Hazard } from '#src/core/lib/hazards/hazard-table.js'
import { Random } from '#src/core/lib/random.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { filesByKind, harm, HARMS } from '../storm/world/damage.ts'
import { Cluster } from '../testing/cluster.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'

test('an agent starts on damaged state, brings back nothing old, keeps the files of its machine, and works', async (t) => {
  const cluster = await Cluster.open(t)
  const agent = await cluster.start('s', { dataDirectory: await new SecuredCluster(cluster).directory('s', 'seed') })
  const random = new Random(process.env['TEST_SEED'] ?? 1)
  const outcomeOf = async (version: string, allow: readonly Hazard[] = []): Promise<string> => {
    const source = path.dirname(await cluster.file('site/index', Buffer.from(version)))
    if (version.endsWith('before the rot')) await cluster.file('site/dropped', Buffer.from(version))
    else rmSync(path.join(source, 'dropped'), { force: true })
    const { state, members } = await agent.send(source, { selector: 'all', here: true, dest: 'site', allow })
    return members[0]?.receipt?.error?.code ?? state
  }
  const publish = (): Promise<{ epoch: string; firstSeq: number }> => agent.api('POST', '/v1/topics/news', { messages: [{ payload: 'x' }] })
  await cluster.file(path.relative(cluster.directory, agent.received('site/own')), Buffer.from('own'))

  for (const how of HARMS) {
    for (const version of ['older', 'newer']) assert.equal(await outcomeOf(`${version} before the ${how}`), 'done')
    const before = await publish()
    await agent.end('SIGTERM')
    for (const [kind, [newest]] of filesByKind(agent.dataDirectory))
      if (!/^trust\/|\.synced$/.test(kind)) harm(path.join(agent.dataDirectory, newest!), how, random)
    agent.log.length = 0
    await agent.start()

    const after = await publish()
    assert.ok(after.epoch !== before.epoch || after.firstSeq > before.firstSeq, `${how}: ${JSON.stringify([before, after])}`)
    assert.equal(readFileSync(agent.received('site/index'), 'utf8'), `newer before the ${how}`)
    // With a damaged list of delivered files, the agent cannot tell the machine's own file from one that it should remove.
    // Rot that hits only the name of the checksum leaves the list sound, and the dropped file then has to go.
    const first = await outcomeOf(`after the ${how}`)
    assert.ok({ rot: ['old-files-stay', 'done'], truncation: ['old-files-stay'], loss: ['done'] }[how].includes(first), `${how}: ${first}`)
    if (first !== 'done') {
      rmSync(agent.received('site/dropped'), { force: true })
      assert.equal(await outcomeOf(`after the ${how}`, ['old-files-stay']), 'done', how)
    }
    assert.deepEqual(readdirSync(agent.received('site')).toSorted(), ['index', 'own'])
    assert.equal(readFileSync(agent.received('site/index'), 'utf8'), `after the ${how}`)
    const named = agent.logged('state-damaged').map((line) => path.basename(String(line['path'])))
    assert.ok(how === 'loss' || named.includes('catalog'), `${how}: the log names ${named.join()}`)
    assert.deepEqual([...agent.logged('polycast-fault'), ...agent.logged('"stderr"')], [])
  }
})

test(variation('a member that has lost its certificate names that file, and not an option that needs a secured cluster'), async (t) => {
  const cluster = await Cluster.open(t)
  const dataDirectory = await new SecuredCluster(cluster).directory('n1')
  rmSync(path.join(dataDirectory, 'trust/node.pem'))
  await assert.rejects(cluster.start('n1', { dataDirectory, flags: ['--outbound', 'on'] }), /trust\/node\.pem is damaged: it is missing/)
})
