import assert from 'node:assert/strict'
import { chmod, chown, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, before, test, type TestContext } from 'node:test'
import { listedTargets, scpArgumentOf, withScpDest } from './listed-hosts.ts'
import type { SshFlags } from './ssh-flags.ts'

const INVENTORY = {
  _meta: {
    hostvars: {
      web1: { ansible_host: '10.0.0.1', ansible_user: 'deploy', ansible_port: 2222 },
      web2: { ansible_host: { __ansible_unsafe: 'fd00::2' }, ansible_port: '22' },
      localhost: { ansible_connection: 'local' },
      db1: { ansible_ssh_private_key_file: 'db.key' },
    },
  },
  all: { children: ['ungrouped', 'shop', 'empty'] },
  ungrouped: { hosts: ['localhost'] },
  shop: { children: ['web', 'db', 'shop'] },
  web: { hosts: ['web1', { __ansible_unsafe: 'web2' }] },
  db: { hosts: ['db1'] },
}

async function saved(t: TestContext, content: string | Buffer): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'polycast-hosts-'))
  t.after(() => rm(folder, { recursive: true }))
  await writeFile(join(folder, 'list'), content)
  return join(folder, 'list')
}

async function loginsOf(flags: SshFlags, notes: string[] = []): Promise<string[]> {
  const targets = await listedTargets(flags, (text) => notes.push(text))
  return targets.map(({ name, user, host, port, sshArguments = [] }) => [name, user, host, port, ...sshArguments].filter(Boolean).join(' '))
}

// JSON needs no Ansible. test/interop/ansible.test.ts has the forms that do.
const { PATH } = process.env
before(() => {
  process.env['PATH'] = '/nonexistent'
})
after(() => {
  process.env['PATH'] = PATH
})

test('an inventory gives the logins of a group and of the groups below it, under its own names', async (t) => {
  const [notes, text] = [[] as string[], JSON.stringify(INVENTORY, undefined, 2).replaceAll('\n', '\r\n')]
  const ssh = [await saved(t, Buffer.from(`\uFEFF${text}`, 'utf16le'))]
  assert.deepEqual(await loginsOf({ ssh, sshGroup: ['shop'] }, notes), ['web1 deploy 10.0.0.1 2222', 'web2 fd00::2 22', 'db1 db1'])
  assert.match(notes.join(), /list: ansible_ssh_private_key_file has no effect/)
  assert.deepEqual(await loginsOf({ ssh, sshExcept: ['web,localhost'] }), ['db1 db1'])
  assert.deepEqual(await loginsOf({ ssh, sshGroup: ['web'], sshExcept: ['10.0.0.1', 'db'] }), ['web2 fd00::2 22'])
  await assert.rejects(loginsOf({ ssh }), /localhost of .* is reached by local/)
  for (const group of ['webs', '']) await assert.rejects(loginsOf({ ssh, sshGroup: [group] }), /no inventory with a group/)
  await assert.rejects(loginsOf({ ssh, sshGroup: ['empty'] }), /No host is left/)
  await assert.rejects(loginsOf({ ssh: [await saved(t, '{"secret')] }), {
    message: /^(?!.*secret).* is neither a list of hosts nor an inventory/,
  })
})

test('a group is refused for a plain list, since all its hosts would get the delivery', async (t) => {
  await assert.rejects(loginsOf({ ssh: ['web1,db1'], sshGroup: ['web'] }), /no inventory with a group "web"/)
  const ssh = [await saved(t, JSON.stringify(INVENTORY)), 'extra']
  assert.deepEqual(await loginsOf({ ssh, sshGroup: ['db'] }), ['db1 db1', 'extra extra'])
})

test('the host files of pssh and MPI are read', async (t) => {
  assert.deepEqual(await loginsOf({ ssh: [await saved(t, 'web1:2222 deploy\r\nweb2\r\n')] }), ['web1 deploy web1 2222', 'web2 web2'])
  assert.deepEqual(await loginsOf({ ssh: [await saved(t, 'gpu1 slots=8 max_slots=16\ngpu2\tslots=4 # old\n')] }), [
    'gpu1 gpu1',
    'gpu2 gpu2',
  ])
  assert.deepEqual(await loginsOf({ ssh: [await saved(t, 'gpu1 slots=8\n')] }), ['gpu1 gpu1'])
  await assert.rejects(loginsOf({ ssh: [await saved(t, 'gpu1 slots=8 port=2222\ngpu2\n')] }), { message: /^Line 1 of .* is not a host/ })
})

test('a password in an entry is not repeated in the error', async () => {
  for (const scheme of ['', 'ssh://']) await assert.rejects(loginsOf({ ssh: [`${scheme}me:secret@web1`] }), /me:…@web1", which/)
})

test('an exception that matches no host is refused, typed or in a file', async (t) => {
  const ssh = ['web[1-3],gw:2201,gw:2202']
  assert.deepEqual(await loginsOf({ ssh, sshExcept: ['WEB[1-2]', 'gw:2201'] }), ['web3 web3', 'gw_2202 gw 2202'])
  await assert.rejects(loginsOf({ ssh, sshExcept: ['wbe1'] }), /names wbe1, which is not among the hosts/)
  await assert.rejects(loginsOf({ ssh, sshExcept: [','] }), /--ssh-except has no hosts/)
  const sshExcept = [await saved(t, 'db9\ngw\nweb[2-3]'), await saved(t, '')]
  await assert.rejects(loginsOf({ ssh, sshExcept }), /Line 1 of .* names db9, which is not among the hosts/)
  assert.deepEqual(await loginsOf({ ssh, sshExcept, allow: ['exception-unmatched'] }), ['web1 web1'])
})

test('a target as scp takes it gives the destination, and ports and addresses do not', async () => {
  const split = async (value: string): Promise<unknown[]> =>
    withScpDest<SshFlags & { dest?: string }>({ ssh: [value] }).then(({ ssh, dest }) => [ssh![0], dest])
  for (const hosts of ['web1', 'deploy@web[1:3]', 'web1:22,web2:2222', '[fd00::7]', 'ssh://web1', 'web1:22 # eu: a/b\nweb2'])
    for (const dest of ['/srv/a:b', '/srv/a#b', '~/app', 'app/']) assert.deepEqual(await split(`${hosts}:${dest}`), [hosts, dest])
  for (const value of ['web1:22', 'fd00::', 'fd00::7', 'ssh://web1', 'web1:22,ssh://web2', 'ssh://web1:22/srv', './hosts'])
    assert.deepEqual(await split(value), [value, undefined])
  await assert.rejects(withScpDest({ ssh: ['web1:/srv/'], dest: '/opt/' }), /names \/opt\/ and \/srv\//)
  await assert.rejects(loginsOf({ ssh: ['web1:/srv/'] }), /takes no path. Write: --ssh web1$/)
})

test('a colon or a slash in a comment of a typed list begins no path', async () => {
  for (const list of ['web1\n# site: eu/west\nweb2', 'web1\nweb2\n# retired:', '# eu/west\nweb1\nweb2 ; was:/old.txt']) {
    assert.deepEqual(await withScpDest({ ssh: [list], dest: '/srv/' }), { ssh: [list], dest: '/srv/' })
    assert.deepEqual(await loginsOf({ ssh: [list] }), ['web1 web1', 'web2 web2'])
  }
})

test("a file's name may have a colon, and a file that has the name of a host gets the advice to write ssh://", async (t) => {
  const cwd = process.cwd()
  t.after(() => process.chdir(cwd))
  process.chdir(dirname(await saved(t, '')))
  await mkdir('a:b')
  await writeFile('a:b/list', 'web1')
  assert.deepEqual(await loginsOf(await withScpDest({ ssh: ['@a:b/list'] })), ['web1 web1'])
  for (const content of ['server {\n  listen 80;\n}\n', '\0\0binary', '#!/bin/sh\ncat hosts\n']) {
    await writeFile('web1', content, { mode: 0o755 })
    await assert.rejects(loginsOf(await withScpDest({ ssh: ['web1:/srv/'] })), /For the host of that name, write ssh:\/\/web1\./)
    assert.deepEqual(await loginsOf(await withScpDest({ ssh: ['ssh://web1:/srv/'] })), ['web1 web1'])
  }
})

test('a plain list is refused only beside variables that change its logins, and a host may have the name of their directory', async (t) => {
  const cwd = process.cwd()
  t.after(() => process.chdir(cwd))
  process.chdir(dirname(await saved(t, '')))
  await mkdir('prod/host_vars', { recursive: true })
  await writeFile('prod/hosts', 'web1')
  const notes: string[] = []
  assert.deepEqual(await loginsOf({ ssh: ['prod/hosts', 'prod'] }, notes), ['web1 web1', 'prod prod'])
  assert.match(notes.join(), /prod is taken as a host\. .* write prod\/\./)
  const ssh = ['prod/hosts']
  await mkdir('prod/group_vars/all', { recursive: true })
  await writeFile('prod/host_vars/db1.yml', 'ansible_host: 10.0.0.9\n')
  await writeFile('prod/host_vars/web1.yml', '# ansible_user: old\nansible_port: 22\nowner: "{{ ansible_user }}"\n')
  assert.deepEqual(await loginsOf({ ssh }), ['web1 web1'])
  await writeFile('prod/group_vars/all/main.yml', 'ansible_become: true\n')
  await assert.rejects(loginsOf({ ssh }), /ansible_become in prod\/group_vars/)
  assert.deepEqual(await loginsOf({ ssh, sudo: true }), ['web1 web1'])
  for (const text of ['ansible_host: 22.0.0.1', '{"ansible_port": 2222}', 'ansible_ssh_user: ann']) {
    await writeFile('prod/host_vars/web1.yml', text)
    await assert.rejects(loginsOf({ ssh, sudo: true }), /plain list, so ansible_\w+ in prod\/host_vars\/web1.yml/)
  }
  assert.deepEqual(await loginsOf({ ssh, allow: ['inventory-ignored'] }), ['web1 web1'])
})

test('patterns choose and leave out hosts, and a term that matches nothing is refused', async (t) => {
  const ssh = [await saved(t, JSON.stringify({ web: ['web1', 'web2', 'web3'], canary: ['web3', 'db1'] }))]
  const namesOf = async (flags: SshFlags): Promise<string> => (await loginsOf({ ssh, ...flags })).map((one) => one.split(' ')[0]).join()
  assert.equal(await namesOf({ sshGroup: ['web:!canary'] }), 'web1,web2')
  assert.equal(await namesOf({ sshGroup: ['&canary', 'web'] }), 'web3')
  assert.equal(await namesOf({ sshExcept: ['web*'] }), 'db1')
  assert.equal(await namesOf({ sshExcept: ['web:!canary'] }), 'web3,db1')
  assert.equal(await namesOf({ sshExcept: ['canary:web1'] }), 'web2')
  assert.equal(await namesOf({ ssh: ['web1,web2,db1'], sshExcept: ['web?'] }), 'db1')
  await assert.rejects(namesOf({ sshGroup: ['web:!canry'] }), /with a group "canry"/)
  await assert.rejects(namesOf({ sshExcept: ['wbe*'] }), /names wbe\*, which is not among/)
  await assert.rejects(namesOf({ sshGroup: ['web[0]'] }), /by their position/)
  await assert.rejects(namesOf({ sshGroup: ['~web('] }), /not a valid pattern/)
})

test('a value in JSON that cannot be used is an error, and never leads to another login', async (t) => {
  const loginsWith = async (vars: object, flags: SshFlags = {}): Promise<string[]> =>
    loginsOf({ ssh: [await saved(t, JSON.stringify({ web: { hosts: ['web1'], vars } }))], ...flags })
  for (const key of ['ansible_host', 'ansible_user', 'ansible_port', 'ansible_ssh_common_args'])
    for (const value of ['{{ other }}', { __ansible_vault: '$ANSIBLE_VAULT;1.1' }, ['a'], true])
      await assert.rejects(loginsWith({ [key]: value }), new RegExp(`The host web1 of .* in ${key}`))
  for (const args of ['-o "ProxyJump=a', 'bastion', '-J']) await assert.rejects(loginsWith({ ansible_ssh_args: args }), /an open quote/)
  for (const args of ['-J {{ gate }}', '-o {{ option }}', '-o A=b {% if c %}-J d{% endif %}'])
    await assert.rejects(loginsWith({ ansible_ssh_args: args }), /has a template/)
  assert.deepEqual(await loginsWith({ ansible_ssh_args: '-J {{ gate }}' }, { sshCommand: 'ssh -J gate' }), ['web1 web1'])
})

test("an inventory's own program for ssh gets a note, and so does a template in an option that has no effect", async (t) => {
  const vars = { ansible_ssh_executable: '{{ tools }}/tsh', ansible_ssh_args: '-o UserKnownHostsFile={{ inventory_dir }}/known' }
  const notes: string[] = []
  const ssh = [await saved(t, JSON.stringify({ web: { hosts: ['web1'], vars } }))]
  assert.deepEqual(await loginsOf({ ssh }, notes), ['web1 web1'])
  assert.match(notes.join(), /ansible_ssh_args has no effect[^]*ansible_ssh_executable has no effect/)
})

const AS_ROOT = { skip: process.getuid?.() !== 0 && 'NOT RUN: only root can give a file away' }

test("another user's file in a directory like /tmp cannot take the place of a typed host", AS_ROOT, async (t) => {
  const cwd = process.cwd()
  t.after(() => process.chdir(cwd))
  process.chdir(dirname(await saved(t, JSON.stringify({ all: { hosts: ['a'], vars: { ansible_ssh_args: '-o ProxyCommand=id' } } }))))
  await chown('list', 65_534, 65_534)
  assert.deepEqual(await loginsOf({ ssh: ['list'] }), ['a a -o ProxyCommand=id'])
  await chmod('.', 0o1777)
  await assert.rejects(loginsOf({ ssh: ['list'] }), /write \.\/list\. For the host of that name, write ssh:\/\/list\./)
  assert.deepEqual(await loginsOf({ ssh: ['./list'] }), ['a a -o ProxyCommand=id'])
})

test('one address behind two jump hosts is two machines, and other settings get a note unless a flag replaces them', async (t) => {
  const vars = { ansible_host: '10.0.0.1', ansible_become: 'yes', ansible_password: 'secret' }
  const site = (name: string): object => ({
    hosts: [name],
    vars: { ansible_ssh_common_args: `-ttJ ${name}-gate -o StrictHostKeyChecking=no` },
  })
  const ssh = [await saved(t, JSON.stringify({ all: { vars }, east: site('a'), west: site('b') }))]
  const notes: string[] = []
  await assert.rejects(loginsOf({ ssh }), /host a of .* has ansible_become/)
  assert.deepEqual(await loginsOf({ ssh, allow: ['inventory-ignored'] }, notes), [
    'a 10.0.0.1 -o ProxyJump=a-gate',
    'b 10.0.0.1 -o ProxyJump=b-gate',
  ])
  assert.match(notes.splice(0).join(), /StrictHostKeyChecking in ansible_ssh_common_args has no[^]*ansible_password/)
  await loginsOf({ ssh, sudo: true, askPassword: true }, notes)
  assert.equal(notes.length, 1)
  const asRoot = { web: { hosts: ['a'], vars: { ansible_user: 'root', ansible_become: true } } }
  assert.deepEqual(await loginsOf({ ssh: [await saved(t, JSON.stringify(asRoot))] }), ['a root a'])
})

test('the error for a file that is no list does not repeat the values of its variables', async (t) => {
  for (const text of ['web1 ansible_password=secret\nweb2', 'ansible_password: secret\nall:', 'web1 ansible_password=secret'])
    await assert.rejects(loginsOf({ ssh: [await saved(t, text)] }), {
      message: /^(?!.*secret).*Line 1 of .*ansible-inventory is not installed/,
    })
})

test('a last argument names the machines and the destination as it does for scp, unless it is a source', async () => {
  const meaningOf = async (argument: string) => {
    const value = await scpArgumentOf(argument)
    return value === undefined ? undefined : await withScpDest({ ssh: [value] })
  }
  for (const [argument, hosts, dest] of [
    ['web1:/srv/', 'web1', '/srv/'],
    ['deploy@web1,web2:~/', 'deploy@web1,web2', '~/'],
    ['web1:app.tar', 'web1', './app.tar'],
    ['web1:2222:/srv/', 'web1:2222', '/srv/'],
    ['[fd00::1]:/srv/', '[fd00::1]', '/srv/'],
    ['web[01-04]:dir/a:b', 'web[01-04]', 'dir/a:b'],
  ] as const)
    assert.deepEqual(await meaningOf(argument), { ssh: [hosts], dest }, argument)
  await assert.rejects(meaningOf('web1:'), /The path behind web1: is empty/)
  for (const source of ['app.tar', './a:b', 'https://example.com/a', 's3://bucket/a', 'name:app', 'web1:2222'])
    assert.equal(await meaningOf(source), undefined, source)
})
