/** Undoing setup in files that were edited since: the user's edits stay, and setup's entries go. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SAMPLES } from './testing/sample-configs.ts'
import { SampleMachine } from './testing/sample-machine.ts'

type Change = (text: string) => string

const isJson = (path: string): boolean => path.endsWith('.json')
const isYaml = (path: string): boolean => path.endsWith('.yaml')

const end = (text: string): string => (text === '' || text.endsWith('\n') ? '' : '\n')

/** Changes that people and their editors make to a file. */
const CHANGES: Readonly<Record<string, (path: string) => Change>> = {
  'lines were added around it': (path) =>
    isJson(path)
      ? (text) => text.replace('{', `{\n  "mine": true${/^\s*\{\s*\}/.test(text) ? '' : ','}`)
      : (text) => `# mine\n${text}${end(text)}# mine as well\n`,
  'an editor has given it other line ends and indentation': (path) => (text) =>
    text.replace(/^(?=.)/gm, isYaml(path) ? '' : '    ').replace(/\r?\n/g, '\r\n'),
}

/** Configuration files of a machine and their texts. */
function configs(machine: SampleMachine): Record<string, string> {
  const files = Object.entries(machine.tree()).filter(
    ([path, shown]) => /^\/etc\/.*\.(?:toml|json|conf|yaml)$/.test(path) && shown !== 'directory',
  )
  return Object.fromEntries(files.map(([path]) => [path, machine.file(path)]))
}

for (const [name, { programs, files }] of Object.entries(SAMPLES)) {
  for (const [what, changeFor] of Object.entries(CHANGES)) {
    test(`${name}: set back after ${what}`, async (context) => {
      const machine = SampleMachine.with(context, programs, files)
      const before = configs(machine)
      await machine.setUp()
      const wanted: Record<string, string> = { ...before }
      for (const [path, text] of Object.entries(configs(machine))) {
        const former = before[path]
        const change = changeFor(path)
        if (text === former || former?.trim() === '{}') continue
        machine.put(path, Buffer.from(change(text), 'latin1'))
        if (path.startsWith('/etc/polycast/')) continue // the agent's files are wholly setup's
        // In a file that setup created, the user's additions stay. Without any, the file goes.
        const rest = change(former ?? (isJson(path) ? '{}' : ''))
        if (former !== undefined || !/^(?:\s|\{\})*$/.test(rest)) wanted[path] = rest
      }
      const { left } = await machine.setUp({ isUndo: true })
      assert.deepEqual(left, [])
      assert.deepEqual(read(configs(machine)), read(wanted))
    })
  }
}

/** JSON is compared by value, because a program that rewrites it may change its layout. */
function read(texts: Readonly<Record<string, string>>): Record<string, unknown> {
  return Object.fromEntries(Object.entries(texts).map(([path, text]) => [path, isJson(path) ? JSON.parse(text) : text]))
}

test('only our entry is removed after daemon.json was rewritten and its list extended', async (context) => {
  const machine = SampleMachine.with(
    context,
    { dockerd: 'Docker version 28.5.2, build 89c5e8f' },
    { '/etc/docker/daemon.json': '{"debug":true}' },
  )
  await machine.setUp()
  const settings = JSON.parse(machine.file('/etc/docker/daemon.json')) as { 'registry-mirrors': string[] }
  machine.put('/etc/docker/daemon.json', JSON.stringify(settings, undefined, 4))
  await machine.setUp({ isUndo: true })
  assert.deepEqual(JSON.parse(machine.file('/etc/docker/daemon.json')), { debug: true })
  await machine.setUp()
  settings['registry-mirrors'].push('https://cache.example.com')
  machine.put('/etc/docker/daemon.json', JSON.stringify(settings, undefined, 4))
  await machine.setUp({ isUndo: true })
  assert.deepEqual(JSON.parse(machine.file('/etc/docker/daemon.json')), { debug: true, 'registry-mirrors': ['https://cache.example.com'] })
})

test('an entry that somebody has taken out or changed himself is left as it is, and named once', async (context) => {
  const machine = SampleMachine.with(context, { containerd: 'containerd v2.0.9' }, {})
  await machine.setUp()
  const file = '/etc/containerd/certs.d/_default/hosts.toml'
  const own = '[host."http://127.0.0.1:5001"]\n  capabilities = ["pull"]\n'
  machine.put(file, own)
  const { left } = await machine.setUp({ isUndo: true })
  assert.deepEqual([left, machine.file(file)], [[file], own])
  assert.deepEqual((await machine.setUp({ isUndo: true })).left, [])
})
