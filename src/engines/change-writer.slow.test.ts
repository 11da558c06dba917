/** Files of engines are written whole or not at all, whatever goes wrong. The record for undoing a change is written before the change. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { chmodSync, chownSync, existsSync, lstatSync, readFileSync, rmSync, statSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { mount } from '../outputs/testing/sample-source.ts'
import { EngineFailure } from './setup-failure.ts'
import { SampleMachine } from './testing/sample-machine.ts'

const CONFIG = '/etc/containerd/config.toml'
const DAEMON = '/etc/docker/daemon.json'
const RECORD = '/var/lib/polycast-engines/record.json'
const PROGRAMS = { containerd: 'containerd v1.7.24', dockerd: 'Docker version 28.5.2', podman: 'podman version 5.4.2' }
const FILES = { [CONFIG]: 'version = 2\n', [DAEMON]: '{"bip": "10.0.0.1/24"}', '/etc/containers/registries.conf': '# none\n' }

const sample = (context: TestContext): SampleMachine => SampleMachine.with(context, PROGRAMS, FILES)

/** The row of the table of errors that a failure names, with its reason. */
async function refusalOf(work: Promise<unknown>): Promise<string> {
  try {
    await work
  } catch (error) {
    if (error instanceof EngineFailure) return `${error.refusal.code} ${JSON.stringify(error.refusal.params)}`
    throw error
  }
  return 'none'
}

test('files keep their rights and owner, and links stay links', async (context) => {
  const machine = sample(context)
  machine.put('/srv/docker.json', FILES[DAEMON])
  rmSync(join(machine.root, DAEMON))
  symlinkSync('/srv/docker.json', join(machine.root, DAEMON))
  const config = join(machine.root, CONFIG)
  chmodSync(config, 0o640)
  if (process.getuid?.() === 0) chownSync(config, 12, 34)
  const look = (): unknown[] =>
    [config, join(machine.root, 'srv/docker.json')].map((path) => [statSync(path).mode, statSync(path).uid, statSync(path).gid])
  const before = look()
  await machine.setUp()
  assert.match(readFileSync(join(machine.root, 'srv/docker.json'), 'utf8'), /registry-mirrors/)
  assert.ok(lstatSync(join(machine.root, DAEMON)).isSymbolicLink())
  assert.deepEqual(look(), before)
  await machine.setUp({ isUndo: true })
  assert.deepEqual([look(), machine.file('/srv/docker.json')], [before, FILES[DAEMON]])
})

test('where one file cannot be written, all stay as they were, and it says which', async (context) => {
  const machine = sample(context)
  // A file where podman's directory would be made.
  machine.put('/etc/containers/registries.conf.d', 'in the way')
  const before = machine.tree()
  await assert.rejects(machine.setUp(), /registries\.conf\.d/)
  assert.deepEqual(machine.tree(), before)
})

test('where the disk is full, all stay as they were', async (context) => {
  const machine = sample(context)
  const folder = join(machine.root, 'etc/docker')
  // The disk has one page, which the existing file fills.
  if (!mount(context, folder, '-t', 'tmpfs', '-o', 'size=4k', 'tmpfs')) return
  machine.put(DAEMON, FILES[DAEMON])
  const before = machine.tree()
  await assert.rejects(machine.setUp())
  assert.deepEqual(machine.tree(), before)
})

test('a faulty configuration is named with its line, and nothing is changed', async (context) => {
  const faults: readonly (readonly [path: string, text: string, expected: RegExp])[] = [
    [CONFIG, 'version = 2\nroot = \n', /config\.toml.*line 2/],
    [DAEMON, '{"bip": }', /daemon\.json.*JSON/],
    [DAEMON, '["bip"]', /daemon\.json.*not a JSON object/],
    [DAEMON, '\u00ff\u00fe{\0}\0', /daemon\.json.*UTF-16/],
    ['/etc/containers/registries.conf.d/own.conf', '[[registry]]\nlocation = ghcr.io\n', /own\.conf.*line 2/],
  ]
  for (const [path, text, expected] of faults) {
    const machine = sample(context)
    machine.put(path, Buffer.from(text, 'latin1'))
    const before = machine.tree()
    assert.match(await refusalOf(machine.setUp()), expected)
    assert.deepEqual(machine.tree(), before, path)
  }
})

test('a record that others could have written is not followed', async (context) => {
  const machine = sample(context)
  await machine.setUp()
  const between = machine.tree()
  const directory = join(machine.root, 'var/lib/polycast-engines')
  chmodSync(directory, 0o777)
  assert.match(await refusalOf(machine.setUp({ isUndo: true })), /engine-record-unreadable.*by others/)
  chmodSync(directory, 0o700)
  for (const text of ['', '{', '{"version": 2}', '{"version": 1, "engines": [], "files": [{"path": "etc"}]}']) {
    machine.put(RECORD, text)
    assert.match(await refusalOf(machine.setUp({ isUndo: true })), /engine-record-unreadable/)
  }
  machine.put(RECORD, String(between[RECORD]?.slice(4)))
  await machine.setUp({ isUndo: true })
  assert.equal(machine.file(CONFIG), FILES[CONFIG])
})

test('of two at the same time one is refused', async (context) => {
  const machine = sample(context)
  const both = await Promise.all([refusalOf(machine.setUp()), refusalOf(machine.setUp())])
  assert.equal(both.filter((refusal) => refusal === 'none').length, 1)
  assert.equal(both.filter((refusal) => refusal.startsWith('engine-setup-busy')).length, 1)
})

test('killed at any moment, each file is whole, old or new, and undo restores all of them', async (context) => {
  const reference = sample(context)
  const before = reference.tree()
  await reference.setUp()
  const after = reference.tree()
  const script = `
    const { SampleMachine } = await import('${new URL('testing/sample-machine.js', import.meta.url).href}')
    await new SampleMachine(process.argv[1], ${JSON.stringify(PROGRAMS)}).setUp()`
  // The moments of the kill: when the record exists, and when each of the files has changed.
  const moments: readonly ((machine: SampleMachine) => boolean)[] = [
    (machine) => existsSync(join(machine.root, 'var/lib/polycast-engines')),
    (machine) => existsSync(join(machine.root, RECORD)),
    ...Object.keys(FILES)
      .filter((path) => after[path] !== before[path])
      .map((path) => (machine: SampleMachine) => machine.file(path) !== before[path]?.slice(4)),
  ]
  for (const isReached of moments) {
    const machine = sample(context)
    const child = spawn(process.execPath, ['--input-type=module', '-e', script, machine.root], { stdio: 'ignore' })
    const ended = new Promise((resolve) => child.once('exit', resolve))
    while (!isReached(machine) && child.exitCode === null) await new Promise((resolve) => setImmediate(resolve))
    child.kill('SIGKILL')
    await ended
    for (const [path, shown] of Object.entries(machine.tree())) {
      if (path.startsWith('/etc') && !path.includes('/.polycast-')) assert.ok([before[path], after[path]].includes(shown), path)
    }
    await machine.setUp({ isUndo: true })
    assert.deepEqual(machine.tree(), before)
  }
})
