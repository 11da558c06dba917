/** Each fault of the network, made for real, and the doctor's finding for it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Cluster, until, type Agent } from '../testing/cluster.ts'
import { agentsOn, keyFlags, startOn } from './testing/host-agents.ts'
import { Lan } from './testing/lan.ts'
import type { DoctorReport } from '#src/agent/cluster/gossip/examination/findings.js'
import { variation } from '#src/core/lib/testing/sampling.js'

interface Answer {
  readonly code: number | null
  readonly codes: readonly string[]
  readonly text: string
  /** The node that asked was held up itself, as on a busy machine. That is a problem too, and decides the exit code. */
  readonly wasHeldUp: boolean
}

async function doctor(agent: Agent, target: string): Promise<Answer> {
  const { code, stdout, stderr } = await agent.cli('doctor', target, '--json')
  assert.equal(stderr, '')
  const { examined } = JSON.parse(stdout) as DoctorReport
  const findings = examined.filter(({ status }) => status !== 'self').flatMap((one) => one.findings)
  const wasHeldUp = examined.some((one) => one.findings.some((finding) => finding.code === 'node-held-up'))
  return { code, codes: findings.map((finding) => finding.code), text: JSON.stringify(findings), wasHeldUp }
}

test('the doctor names each fault of the network', async (t) => {
  const lan = Lan.up({ prefix: 'doctor', hosts: 6 })
  t.after(() => lan.down())
  const cluster = await Cluster.open(t)
  const [key, otherKey] = [await keyFlags(cluster), await keyFlags(cluster)]
  const own = [...key, '--gossip-label', 'one']
  const [h0, h1, , h3] = (await agentsOn(cluster, lan, [0, 1, 2, 3], { flags: own })) as [Agent, Agent, Agent, Agent]

  const says = async (what: string, codes: readonly string[], target = 'h1', words = /^/): Promise<void> => {
    let last: Answer | undefined
    await until(`${what} is named`, async () => {
      last = await doctor(h0, target)
      // On a busy machine a process may really have been held up, which says nothing of the network.
      const named = last.codes.filter((code) => code !== 'member-held-up' || codes.includes(code))
      return JSON.stringify(named) === JSON.stringify(codes) && words.test(last.text)
    }).catch((error: unknown) => assert.fail(`${String(error)}: ${last?.text ?? ''}`))
    assert.equal(last!.code, last!.codes.length === 0 && !last!.wasHeldUp ? 0 : 3)
  }

  await says('that all is well', [])

  await t.test('UDP blocked towards it', async () => {
    const end = lan.drop(1, 'ip saddr 10.77.0.1 meta l4proto udp')
    await says('one way', ['udp-blocked-to'])
    end()
  })
  await t.test(variation('UDP blocked from it: it hears this node, and is not heard'), async () => {
    const end = lan.drop(0, 'ip saddr 10.77.1.1 meta l4proto udp')
    await says('the other way', ['udp-blocked-from'])
    end()
  })
  await t.test(variation('UDP blocked both ways'), async () => {
    const ends = [lan.drop(0, 'ip saddr 10.77.1.1 meta l4proto udp'), lan.drop(1, 'ip saddr 10.77.0.1 meta l4proto udp')]
    await says('both ways', ['udp-blocked'], 'h1', /both ways/)
    for (const end of ends) end()
  })
  await t.test(variation('large packets lost'), async () => {
    const end = lan.drop(1, 'ip saddr 10.77.0.1 meta l4proto udp ip length > 900')
    await says('the MTU', ['large-packets-lost'], 'h1', /576 bytes get through, 1200 bytes do not/)
    end()
  })
  await t.test(variation('TCP blocked, and UDP not'), async () => {
    const end = lan.drop(1, 'ip saddr 10.77.0.1 meta l4proto tcp')
    await says('TCP', ['tcp-blocked'])
    end()
  })
  await t.test(variation('all blocked between the two: others reach it'), async () => {
    const end = lan.drop(1, 'ip saddr 10.77.0.1')
    await says('the path', ['path-blocked'], 'h1', /h[23].* can reach it/)
    end()
  })
  await t.test(variation('the port for deliveries blocked, and gossip not'), async () => {
    const ports = [h0, h1].map((agent) => agent.swarm.split(':').at(-1)!)
    const endTo = lan.drop(1, `ip saddr 10.77.0.1 tcp dport ${ports[1]}`)
    await says('the port there', ['deliveries-blocked-to'], 'h1', new RegExp(`h1 does not answer h0 at TCP port ${ports[1]}`))
    endTo()
    const endFrom = lan.drop(0, `ip saddr 10.77.1.1 tcp dport ${ports[0]}`)
    await says('the port here', ['deliveries-blocked-from'])
    endFrom()
  })
  await says('that all is well again', [])

  await t.test(variation('another key, another label, no encryption'), async () => {
    const start = (name: string, ...flags: readonly string[]): Promise<Agent> => startOn(cluster, lan, 4, { name, flags })
    await start('key', ...otherKey, '--gossip-label', 'one', '--gossip-port', '7950')
    await start('label', ...key, '--gossip-label', 'two', '--gossip-port', '7951')
    await start('plain', '--gossip-label', 'one', '--gossip-port', '7952')
    await start('same', ...own, '--gossip-port', '7953')
    for (const [port, codes] of [
      [7950, ['wrong-key']],
      [7951, ['wrong-label']],
      [7952, ['plain-there']],
      [7953, []],
    ] as const) {
      await says(`what is at ${port}`, codes, `10.77.1.4:${port}`)
    }
    const unencrypted = cluster.agents.find(({ name }) => name === 'plain')!
    assert.deepEqual((await doctor(unencrypted, h0.gossip)).codes, ['encrypted-there'])
    const labelled = cluster.agents.find(({ name }) => name === 'label')!
    assert.deepEqual((await doctor(labelled, h0.gossip)).codes, ['wrong-label'])
    // They asked this node, too.
    const { stdout } = await h0.cli('doctor', '--json')
    const self = (JSON.parse(stdout) as DoctorReport).examined.find(({ status }) => status === 'self')
    assert.match(JSON.stringify(self), /unreadable-senders.*10\.77\.1\.4/)
  })

  await t.test(variation('a process that is stopped, and one that was'), async () => {
    h3.signal('SIGSTOP')
    await says('the stop', ['process-stalled'], 'h3')
    h3.signal('SIGCONT')
    await says('that it was held up', ['member-held-up'], 'h3')
    const { stdout } = await h3.cli('doctor', 'h1', '--json')
    const self = (JSON.parse(stdout) as DoctorReport).examined.find(({ status }) => status === 'self')
    assert.ok(self?.findings.some(({ code }) => code === 'node-held-up'))
  })
  await t.test(variation('a process that is gone'), async () => {
    await h1.end('SIGKILL')
    await says('the process', ['process-gone'])
  })
  await t.test(variation('a host that is gone'), async () => {
    lan.testbed('cut', 'h3')
    await says('the host', ['host-gone'], 'h3', /no other member reaches it/)
  })
  await t.test('a name that stands for nothing, and an address where nobody is', async () => {
    const { code, codes } = await doctor(h0, 'no such name')
    assert.deepEqual([code, codes], [3, ['name-unknown']])
    await says('the empty address', ['host-gone'], '10.77.1.99')
  })
})
