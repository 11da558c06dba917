/** The examples of docs/programming.md: the programs that need no cluster, and the commands. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { Cluster, type Agent } from '../testing/cluster.ts'
import { needs, shell } from '../testing/shell.ts'

const ROOT = path.join(import.meta.dirname, '../../..')

const OUTPUTS = {
  content: /^1 of \d+ chunks are new\nthe right bytes verify: true\nother bytes verify: false$/m,
  gossip: /^a sees: b joined\na sees: c joined\na sees: c failed\n$/,
  swarm: /^4 receivers have the content; the origin sent 1\.\d+ copies\n$/,
  multicast: /^([abc] has 20 of 20 blocks\n){3}\d+ datagrams of data, [1-9]\d* of repair\n$/,
}

for (const [name, output] of Object.entries(OUTPUTS)) {
  test(`examples/${name}.mjs`, async ({ signal }) => {
    const { stdout } = await promisify(execFile)(process.execPath, [path.join(ROOT, `examples/${name}.mjs`)], { signal })
    assert.match(stdout, output)
  })
}

test('the commands of docs/programming.md work', needs('curl'), async (t) => {
  const cluster = await Cluster.open(t)
  const [s1] = (await cluster.startAll(['s1', 'web1'], (name) => ({ flags: name === 's1' ? [] : ['--tag', 'role=web'] }))) as [Agent]
  const source = await cluster.file('app.conf', Buffer.from('a = 1\n'))
  // Blocks that are marked `bash` name another machine or a fixed port.
  const blocks = [...(await readFile(path.join(ROOT, 'docs/programming.md'), 'utf8')).matchAll(/```sh\n(.*?)```/gs)].map(
    (match) => match[1],
  )
  const printed = await shell(t, s1, `cd ${path.dirname(source)}; API=http://${s1.http}\n${blocks.join('')}`)
  for (const part of [/"id":"send-[^"]+","state":"done"/, /"event":"done"/, /"isSent":true/, /"text":"since 9:30"/, /"firstSeq":1/])
    assert.match(printed, part)
  assert.equal(await readFile(path.join(path.dirname(source), 'fetched.conf'), 'utf8'), 'a = 1\n')
})
