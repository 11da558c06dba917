/** The command on Windows, under Wine: it sends through the API and by the direct way of `--ssh`, and refuses what needs an agent. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { mkdir, readdir, readFile, rm, stat, symlink, truncate } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import { putFile } from '../../tools/packaging/file-tree.ts'
import { Cluster, MIB, sampleBytes, type CliResult } from '../testing/cluster.ts'
import { needs } from '../testing/shell.ts'
import { WindowsMachine } from './testing/windows-machine.ts'

const WITH_WINE = process.arch === 'x64' ? needs('wine') : { skip: 'NOT RUN: Wine runs node.exe only on x64' }

/** The files of the source, each with the mode that it must arrive with. */
const SITE: Readonly<Record<string, readonly [mode: number, content: Buffer]>> = {
  'index.html': [0o644, Buffer.from('page\r\n')],
  empty: [0o644, Buffer.alloc(0)],
  'bin/start': [0o755, Buffer.from('#!/bin/sh\n')],
  'bin/server': [0o755, Buffer.concat([Buffer.from('\x7fELF'), sampleBytes('server', 3 * MIB)])],
  'css/größe 2/site.css': [0o644, Buffer.from('style')],
}

test('the command on Windows', WITH_WINE, async (all) => {
  const [windows, cluster] = await Promise.all([WindowsMachine.open(all), Cluster.open(all)])
  const agent = await cluster.start('m')
  const home = path.join(cluster.directory, 'home')
  await mkdir(home)
  const source = path.join(windows.drive, 'work/site')
  for (const [name, [, content]] of Object.entries(SITE)) await putFile(path.join(source, name), content)
  const toMember = ['--to', 'm', '--api', agent.http]
  const toHost = ['--ssh', 'deploy@web1', '--ssh-command', await windows.sshCommand(all, home)]
  const entriesBefore = await windows.entries()

  await all.test('a directory goes through the API with sound modes, with and without --upload', async () => {
    succeeds(await windows.cli('send', '.\\site\\', ...toMember))
    await holdsSite(agent.received('site'))
    succeeds(await windows.cli('send', 'C:\\work\\site', '--upload', '--dest', 'forced', ...toMember))
    await holdsSite(agent.received('forced'))
  })

  await all.test('a file goes through the API under its own name', async () => {
    succeeds(await windows.cli('send', 'site\\bin\\start', ...toMember))
    await holdsFile(agent.received('start'), 'bin/start')
  })

  await all.test("--agent-path names a path of the agent's machine", async () => {
    succeeds(await windows.cli('send', await cluster.file('own', Buffer.from('own')), '--agent-path', '--here', ...toMember))
    assert.equal(await readFile(agent.received('own'), 'utf8'), 'own')
  })

  await all.test('get writes a content to standard output', async () => {
    const [uploaded] = succeeds(await windows.cli('send', 'site\\index.html', '--json', ...toMember)).split('\n')
    const { contentId } = JSON.parse(uploaded!) as { contentId: string }
    assert.equal(succeeds(await windows.cli('get', contentId, '-o', '-', '--api', agent.http)), 'page\r\n')
  })

  await all.test('a directory goes over ssh with sound modes, and its hook runs', async () => {
    succeeds(await windows.cli('send', 'site', '--then', 'touch ~/hooked', ...toHost))
    await holdsSite(path.join(home, 'site'))
    assert.ok(existsSync(path.join(home, 'hooked')))
    assert.deepEqual((await windows.lastSshArguments()).slice(-4), ['-l', 'deploy', 'web1', 'exec /bin/sh'])
  })

  await all.test('a file goes over ssh under its own name', async () => {
    succeeds(await windows.cli('send', 'C:\\work\\site\\index.html', '--dest', `${home}/`, ...toHost))
    await holdsFile(path.join(home, 'index.html'), 'index.html')
  })

  await all.test('where an agent would do better, as with a sparse file, the way stays direct', async (t) => {
    const sparse = path.join(windows.drive, 'work/sparse')
    await putFile(sparse, '')
    t.after(() => rm(sparse))
    await truncate(sparse, 16 * MIB)
    const sent = succeeds(await windows.cli('send', 'sparse', '--json', ...toHost))
    assert.match(sent.trimEnd().split('\n').at(-1)!, /"sshWay":"direct"/)
  })

  await all.test('an ssh that is only in the working directory, or is a batch file, is not started', async (t) => {
    const planted = path.join(windows.drive, 'work/ssh.exe')
    await symlink('../windows/system32/hostname.exe', planted)
    t.after(() => rm(planted))
    for (const command of ['ssh', 'login.cmd']) {
      const { code, stdout, stderr } = await windows.cli('send', 'site', '--ssh', 'web1', '--ssh-command', command)
      assert.notEqual(code, 0)
      assert.match(stdout + stderr, /The ssh command could not be started for web1/)
    }
  })

  await all.test('a host that needs the relayed way fails with a sentence that names WSL', async () => {
    await mkdir(path.join(home, 'linked'))
    await symlink(home, path.join(home, 'linked/bin'))
    const { code, stdout, stderr } = await windows.cli('send', 'site', '--dest', 'linked', ...toHost)
    assert.notEqual(code, 0)
    assert.match(stdout + stderr, /the relayed way, which \S*web1 needs because .* is a link of the host, so run the command in WSL/)
    assert.deepEqual(await readdir(path.join(home, 'linked')), ['bin'])
  })

  await all.test('commands that need Linux on this machine are refused with a sentence that names WSL', async () => {
    const commands = [
      ['agent'],
      ['up'],
      ['up', ...toHost],
      ['init'],
      ['join', agent.swarm, '--token', 'any'],
      ['restore', 'site\\empty'],
      ['image', 'setup'],
      ['get', '0123456789abcdef', '-o', 'got', '--api', agent.http],
      ['send', 'site', '--release', '--dest', 'app', ...toHost],
      ['send', 'site', '--ssh-way', 'relay', ...toHost],
      ['undo', 'app', ...toHost],
      ['releases', 'app', ...toHost],
    ]
    for (const command of commands) {
      const { code, stderr } = await windows.cli(...command)
      assert.match(stderr, /^polycast: Windows is not supported for [^.\n]*, so run the command in WSL\.\n {2}.*\n$/, command.join(' '))
      assert.equal(code, 1)
    }
  })

  await all.test('no command has left anything on the drive', async () => {
    assert.deepEqual(await windows.entries(), entriesBefore)
  })
})

/** Returns the output of a command that has to succeed. */
function succeeds({ code, stdout, stderr }: CliResult): string {
  assert.equal(code, 0, stdout + stderr)
  return stdout
}

async function holdsSite(folder: string): Promise<void> {
  const directories = ['bin', 'css', 'css/größe 2']
  assert.deepEqual((await readdir(folder, { recursive: true })).toSorted(), [...directories, ...Object.keys(SITE)].toSorted())
  for (const name of ['', ...directories]) assert.equal((await stat(path.join(folder, name))).mode & 0o777, 0o755, name)
  for (const name of Object.keys(SITE)) await holdsFile(path.join(folder, name), name)
}

async function holdsFile(file: string, name: string): Promise<void> {
  const [mode, content] = SITE[name]!
  assert.equal((await stat(file)).mode & 0o777, mode, name)
  assert.ok(content.equals(await readFile(file)), name)
}
