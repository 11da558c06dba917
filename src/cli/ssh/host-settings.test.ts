import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { SendingPace } from '../../ssh/shared/sending-pace.ts'
import { Logins } from '../../ssh/operator/logins.ts'
import { Context } from '../client/context.ts'
import { fromHome, hostSettings } from './host-settings.ts'

async function namesOf(...ssh: string[]): Promise<string[]> {
  const context = await Context.overSsh({})
  const { targets } = await hostSettings(context, { ssh }).finally(() => context.close())
  return targets.map(({ name }) => name)
}

test('a list gives the same hosts however it was saved or typed', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'polycast-hosts-'))
  t.after(() => rm(folder, { recursive: true }))
  const [file, expected] = [join(folder, 'hosts'), ['web1', 'web3', 'db']]
  const text = '# München\r\n\r\n  web[1,3]  # shop\r\n"deploy@db:2222",\r\nWEB1'
  const forms = [text, `\uFEFF${text}`, text.replaceAll('\n', ''), Buffer.from(text, 'latin1'), Buffer.from(`\uFEFF${text}`, 'utf16le')]
  for (const form of forms) {
    await writeFile(file, form)
    assert.deepEqual(await namesOf(file), expected)
  }
  for (const values of [[`@${file}`], ['web[1,3],db'], ['web1 web3, ssh://db'], ['web1\nweb3\ndb\n'], ['web[1,3]', 'db']])
    assert.deepEqual(await namesOf(...values), expected)
})

test('a missing list is not taken for a host, and an empty one is refused', async () => {
  for (const value of ['no-such-hosts.txt', './no-such-hosts']) await assert.rejects(namesOf(value), { code: 'path-not-found' })
  for (const value of ['', ',', '/dev/null']) await assert.rejects(namesOf(value), /has no hosts/)
})

test('while hosts wait for the program, the status line counts the bytes that were sent for it', async (t) => {
  const context = await Context.overSsh({})
  t.after(() => context.close())
  let status: readonly string[] = []
  t.mock.method(context.live, 'draw', (lines: () => readonly string[]) => (status = lines()))
  const { onProgress, onProgramSent } = await hostSettings(context, { ssh: ['web1,web2'] })
  onProgress({ connecting: 0, starting: 2, ready: 0, failed: 0 })
  assert.deepEqual(status, ['2 hosts: 2 starting'])
  for await (const piece of new SendingPace(0, onProgramSent).pieces([Buffer.alloc(2 ** 20)])) assert.ok(piece.length > 0)
  assert.deepEqual(status, ['2 hosts: 2 starting; 1.0 MiB of the program sent from here'])
  onProgress({ connecting: 0, starting: 0, ready: 2, failed: 0 })
  assert.deepEqual(status, ['2 hosts: 2 ready'])
})

test('a tilde and a dot mean the home directory on the host', () => {
  assert.deepEqual(['~', '.', '~/app', '~app', '/srv/~'].map(fromHome), ['./', './', './app', '~app', '/srv/~'])
})

test('a line of /etc/hosts is refused', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'polycast-hosts-'))
  const context = await Context.overSsh({})
  t.after(() => context.close())
  t.after(() => rm(folder, { recursive: true }))
  const countOf = async (text: string): Promise<number> => {
    await writeFile(join(folder, 'hosts'), text)
    return (await hostSettings(context, { ssh: [join(folder, 'hosts')] })).targets.length
  }
  for (const text of ['10.0.0.1\nweb1', '10.0.0.1,web1', '10.0.0.1 10.0.0.2', 'web1 web2']) assert.equal(await countOf(text), 2)
  await assert.rejects(countOf('10.0.0.1 web1'), /looks like a line of \/etc/)
})

test('a possible cause of a failed login is shown only once a login has failed', async (t) => {
  const context = await Context.overSsh({})
  t.after(() => context.close())
  const note = t.mock.method(context, 'note', () => undefined)
  const settings = await hostSettings(context, { ssh: ['web1 deploy\nweb2'], sshCommand: 'false' })
  assert.equal(note.mock.callCount(), 0)
  for (const target of settings.targets) await assert.rejects(new Logins(settings).open(target, t.signal))
  assert.equal(note.mock.callCount(), 1)
})
