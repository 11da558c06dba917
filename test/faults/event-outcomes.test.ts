/** Handlers that fail, are missing or are slow, and machines that are down. The caller is told of each, and gets a fitting exit code. */
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import type { EventSent } from '#src/agent/api/http/schemas/schemas-gossip.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, PATIENT, until } from '../testing/cluster.ts'

const HANDLERS: Readonly<Record<string, string>> = {
  web1: 'query:load=echo 0.42',
  web2: 'query:load=echo "cannot read $(cat)" >&2; echo more >&2; exit 3',
  web3: 'query:load=/no/such/command',
  web4: 'query:load=kill -9 $$',
  web5: 'query:other=true',
  web6: 'query:load=sleep 60',
  web7: 'query:load=true',
}

test('a query says of each member what became of it', async (t) => {
  const cluster = await Cluster.open(t)
  const names = [...Object.keys(HANDLERS), 'db1']
  const agents = await cluster.startAll(names, (name) => ({
    flags: ['--tag', `role=${name.slice(0, -1)}`, ...(name in HANDLERS ? ['--event-handler', HANDLERS[name]!] : [])],
  }))
  const [web1] = agents
  const asked = await web1!.cli('query', 'load', 'now', '--to', 'role=web', '--timeout', '10s')
  const lines = asked.stdout.split('\n')
  for (const line of [
    'web1: 0.42',
    'web2: handler failed with exit code 3: cannot read now',
    'web4: handler failed, it was ended by SIGKILL',
    'web5: no handler for it',
    'web6: handler still runs',
    'web7: done, without output',
    '2 of 7 members answered',
  ])
    assert.ok(lines.includes(line), `${line}\n--\n${asked.stdout}`)
  assert.match(asked.stdout, /^web3: handler failed with exit code 127: .*\/no\/such\/command/m)
  assert.equal(asked.code, 3, asked.stderr)

  const well = await web1!.cli('query', 'load', '--to', 'name=web1,name=web7', ...PATIENT)
  assert.deepEqual([well.code, well.stdout], [0, 'web1: 0.42\nweb7: done, without output\n2 of 2 members answered\n'])

  await agents[1]!.end('SIGKILL')
  await until('web2 is known to be down', async () =>
    (await web1!.members()).some(({ name, status }) => name === 'web2' && status === 'dead'),
  )
  const down = await web1!.cli('query', 'load', '--to', 'name=web1,name=web2', ...PATIENT)
  assert.deepEqual([down.code, down.stdout], [3, 'web1: 0.42\nweb2: dead\n1 of 2 members answered\n'])
})

test(variation('an event for some members runs the handlers of those alone, and says how they ended'), async (t) => {
  const cluster = await Cluster.open(t)
  const seen = path.join(cluster.directory, 'seen')
  const names = ['web1', 'web2', 'web3', 'db1']
  const agents = await cluster.startAll(names, (name) => ({
    flags: [
      ...[
        '--tag',
        `role=${name.slice(0, -1)}`,
        '--event-handler',
        `*=echo "$POLYCAST_SELF_NAME $POLYCAST_EVENT $POLYCAST_USER_EVENT $(wc -c)" >> ${seen}`,
      ],
      ...['--event-handler', `user:restart=test ${name} != web2 || { echo "port in use" >&2; exit 1; }`],
    ],
  }))
  const calls = async (): Promise<string[]> =>
    (await readFile(seen, 'utf8'))
      .split('\n')
      .filter((line) => line !== '' && !line.includes(' member-'))
      .toSorted()
  const [web1, , web3, db1] = agents

  const aimed = await db1!.cli('event', 'restart', 'now', '--to', 'role=web', '--report', ...PATIENT)
  assert.deepEqual(
    [aimed.code, aimed.stdout],
    [3, 'web2: handler failed with exit code 1: port in use\n3 of 3 members got the event restart\n'],
  )
  const slip = await web1!.cli('event', 'deploy', '--to', 'role=web,role=bd', ...PATIENT)
  assert.ok(slip.code !== 0 && slip.stderr.includes('No machine has role=bd'), slip.stderr)
  const own = await web1!.cli('event', 'deploy', '--to', 'name=web1,name=wbe2', '--allow', 'selector-unmatched', ...PATIENT)
  assert.deepEqual([own.code, own.stdout], [3, 'wbe2: no such member\n1 of 2 members got the event deploy\n'])
  const large = { name: 'large', text: 'x'.repeat(100_000), to: 'name=web3', report: true, timeoutMs: 120_000 }
  assert.deepEqual((await web1!.api<EventSent>('POST', '/v1/events', large)).report, {
    ...{ reached: 1, of: 1, missing: [] },
    members: [{ name: 'web3', outcome: 'done' }],
  })
  assert.deepEqual(await calls(), [
    'web1 user deploy 0',
    'web1 user restart 4',
    'web2 user restart 4',
    'web3 user large 100001',
    'web3 user restart 4',
  ])

  const all = await db1!.cli('event', 'restart', '--report', ...PATIENT)
  assert.deepEqual(
    [all.code, all.stdout],
    [3, 'web2: handler failed with exit code 1: port in use\n4 of 4 members got the event restart\n'],
  )
  await web3!.end('SIGKILL')
  await until('web3 is known to be down', async () =>
    (await db1!.members()).some(({ name, status }) => name === 'web3' && status === 'dead'),
  )
  const down = await db1!.cli('event', 'deploy', '--to', 'role=web', ...PATIENT)
  assert.deepEqual([down.code, down.stdout], [3, 'web3: dead\n2 of 3 members got the event deploy\n'])
  assert.equal((await db1!.cli('event', 'deploy', '--to', 'role=wbe')).code, 1)
})
