/** The rights to give orders in a secured cluster, and the places of its secrets. */
import assert from 'node:assert/strict'
import { chmod, readFile } from 'node:fs/promises'
import path from 'node:path'
import test from 'node:test'
import type { TestContext } from 'node:test'
import { Cluster, KIB, receiptOf, sampleBytes, type Agent } from '../testing/cluster.ts'
import { textsBelow } from '../testing/file-texts.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'

/** A seed and two other nodes, with certificates of one authority. */
async function securedCluster(t: TestContext): Promise<{ cluster: Cluster; agents: [Agent, Agent, Agent] }> {
  const cluster = await Cluster.open(t)
  const secured = new SecuredCluster(cluster)
  const names = ['s1', 'web1', 'db1']
  for (const name of names) await secured.directory(name, name === 's1' ? 'seed' : 'node')
  const agents = await cluster.startAll(names, (name) => ({ flags: ['--tag', `role=${name.slice(0, -1)}`, '--log-level', 'trace'] }))
  return { cluster, agents: agents as [Agent, Agent, Agent] }
}

test('in a secured cluster orders need a token, and receivers judge who gave them', async (t) => {
  const { cluster, agents } = await securedCluster(t)
  const [s1, web1, db1] = agents
  const bytes = sampleBytes('access', 64 * KIB)
  const source = await cluster.file('app.bin', bytes)

  const open = await fetch(`http://${s1.http}/v1/members`)
  assert.equal(open.status, 401)
  assert.equal((await fetch(`http://${s1.http}/healthz`)).status, 200)

  // The command line finds the token of the agent that it speaks with.
  const all = await s1.cli('send', source, '--to', 'all', '--no-here', '--dest', 'a')
  assert.equal(all.code, 0, all.stderr)
  assert.deepEqual(await readFile(db1.received('a')), bytes)
  const own = await web1.cli('send', source, '--to', 'name=db1', '--dest', 'b')
  assert.equal(own.code, 3)
  assert.match(own.stderr + own.stdout, /web1 is not a seed/)

  const made = await s1.cli('token', 'create', '--role', 'deliver', '--name', 'ci', '--to', 'role=web', '--dest', 'app')
  assert.equal(made.code, 0, made.stderr)
  const token = await cluster.file('ci-token', Buffer.from(made.stdout))
  const send = (to: string, dest: string): ReturnType<Agent['cli']> =>
    db1.cli('send', source, '--to', to, '--dest', dest, '--mkdir', '--token-file', token)
  const allowed = await send('role=web', 'app/x')
  assert.equal(allowed.code, 0, allowed.stderr)
  assert.equal((await send('role=web', 'elsewhere')).code, 3)
  const tooWide = await send('all', 'app/x')
  assert.equal(tooWide.code, 1)
  assert.match(tooWide.stderr, /the token ci may deliver only to role=web/)
  assert.match((await db1.cli('keys', 'list', '--token-file', token)).stderr, /has the role deliver, but this needs the role admin/)
  assert.match((await web1.cli('deliveries', 'ls')).stdout, / db1 \(token ci\)$/m)
  assert.match((await s1.cli('token', 'ls')).stdout, / ci .* on db1 +--to role=web --dest app$/m)
  assert.equal(receiptOf(await s1.send(source, { selector: 'name=web1', dest: 'c' }), 'web1').status, 'done')

  await assertNoSecrets(cluster, agents, [(await readFile(token, 'utf8')).split('.')[2]!])

  if (process.getuid?.() === 0)
    return t.diagnostic('NOT TESTED: whoever may not read the token of an agent, since root may read everything')
  await chmod(path.join(db1.dataDirectory, 'api-token'), 0)
  assert.match((await db1.cli('members')).stderr, /api-token, which root and the group/)
})

/** Searches for secrets in the agents' logs, answers, files and messages, and in the arguments of their processes. */
async function assertNoSecrets(cluster: Cluster, agents: readonly Agent[], further: readonly string[]): Promise<void> {
  const secrets = new Map(further.map((text, index) => [text, `token ${index}`]))
  for (const { name, dataDirectory } of agents) {
    const key = await readFile(path.join(dataDirectory, 'trust', 'node.key'), 'utf8')
    secrets.set(key.split('\n')[2]!, `the key of ${name}`)
    secrets.set((await readFile(path.join(dataDirectory, 'api-token'), 'utf8')).trim(), `the API token of ${name}`)
  }
  const look = (text: string, where: string): void => {
    for (const [secret, what] of secrets) assert.ok(!text.includes(secret), `${what} is in ${where}`)
  }
  for (const agent of agents) {
    look(JSON.stringify(agent.log), `the log of ${agent.name}`)
    look(await readFile(`/proc/${agent.pid}/cmdline`, 'latin1'), `the arguments of ${agent.name}`)
    for (const route of ['/v1/agent', '/v1/deliveries', '/v1/members', '/v1/contents', '/v1/state/s1'])
      look(JSON.stringify(await agent.api('GET', route)), `${route} of ${agent.name}`)
  }
  for (const [file, text] of await textsBelow(cluster.directory))
    if (!/\/(?:trust\/node\.key|api-token|ci-token)$/.test(file)) look(text, file)
}
