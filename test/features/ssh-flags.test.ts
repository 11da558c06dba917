/** The flags of `send` decide the way of each host (docs/reference/send-flags.md). */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { BareHosts } from '../testing/bare-hosts.ts'
import { MAIN } from '../testing/cluster.ts'

test('flags over ssh', async (t) => {
  const hosts = new BareHosts(t)
  const tools = ['sha256sum', 'touch', 'readlink', 'sync', 'stat']
  const id = `exec /usr/bin/id "$@"`
  hosts.add('fit', { tools: [...tools, 'node'], fakes: { id } })
  hosts.add('unfit', { tools, fakes: { id, uname: 'case $* in *m*) echo Linux mips ;; *) echo Linux ;; esac' } })
  const source = path.join(hosts.folder, 'source')
  /** Returns the way of each host, and the notes. */
  const send = async (names: string, ...flags: string[]): Promise<{ ways: string; notes: string }> => {
    writeFileSync(source, flags.join())
    const ssh = ['--ssh', names, '--ssh-command', hosts.sshCommand, '--ssh-cache', '.cache']
    const env = { ...process.env, XDG_CACHE_HOME: hosts.folder }
    const command = [MAIN, 'send', source, '--dest', 'got', '--json', ...ssh, ...flags]
    const { stdout, stderr } = await promisify(execFile)(process.execPath, command, { env })
    const { delivery } = JSON.parse(stdout.trim().split('\n').at(-1)!) as { delivery: { members: { receipt: { sshWay: string } }[] } }
    return { ways: delivery.members.map(({ receipt }) => receipt.sshWay).join(), notes: stderr }
  }

  await t.test('--priority normal is the default, so it brings no program', async () => {
    assert.deepEqual(await send('fit', '--priority', 'normal'), { ways: 'direct', notes: '' })
  })

  await t.test('a dry run with --differences always brings no program', async () => {
    assert.deepEqual(await send('fit', '--differences', 'always', '--dry-run'), { ways: 'direct', notes: '' })
  })

  await t.test('flags that the direct way does not need pass in silence', async () => {
    const flags = ['--differences', 'always', '--relay-port', '0', '--require-all', '--no-stale-if-error']
    assert.deepEqual(await send('fit', '--ssh-way', 'direct', ...flags), { ways: 'direct', notes: '' })
  })

  await t.test('--differences always takes the relayed way, and a host that cannot run the program gets the file', async () => {
    const { ways } = await send('fit,unfit', '--differences', 'always', '--relay-port', '0')
    assert.equal(ways, 'relay,direct')
    for (const name of ['fit', 'unfit']) assert.deepEqual(readFileSync(hosts.at(name, 'got')), readFileSync(source))
  })

  await t.test('with a rate that agents refuse, --differences always leaves the delivery on the direct way', async () => {
    const { ways, notes } = await send('fit', '--differences', 'always', '--rate', '100kbit')
    assert.deepEqual([ways, notes], ['direct', ''])
  })

  await t.test('a flag that overrules --ssh-way direct is named with --verbose', async () => {
    const { ways, notes } = await send('fit', '--ssh-way', 'direct', '--priority', 'low', '--verbose')
    assert.equal(ways, 'relay')
    assert.match(notes, /takes the relayed way for --priority low, because/)
  })
})
