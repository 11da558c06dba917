import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { hostFacts, loadConfig } from './load.ts'
import type { TestContext } from 'node:test'

function load(file: string): Promise<unknown> {
  return loadConfig({ file, flags: {}, environment: {} })
}

async function writeConfig(t: TestContext, content: string | Uint8Array): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'polycast-config-'))
  t.after(() => rm(directory, { recursive: true, force: true }))
  const path = join(directory, 'agent.yaml')
  await writeFile(path, content)
  return path
}

test('the file is named by the argument, or by POLYCAST_CONFIG', async (t) => {
  const path = await writeConfig(t, 'name: from-file\ndata: data\n')
  const byArgument = await loadConfig({ file: path, flags: {}, environment: {} })
  assert.equal(byArgument.config.name, 'from-file')
  assert.equal(byArgument.config.dataDirectory, join(path, '../data'))
  const byVariable = await loadConfig({ flags: { name: 'from-flag' }, environment: { POLYCAST_CONFIG: path } })
  assert.equal(byVariable.config.name, 'from-flag')
  assert.equal(byVariable.origins.dataDirectory.where, `${path}:2`)
  assert.equal((await loadConfig({ flags: { name: 'n' }, environment: {} })).origins.dataDirectory.source, 'default')
})

test('a file that cannot be read or is no text is an error that says why', async (t) => {
  const path = await writeConfig(t, new Uint8Array([0x6e, 0x3a, 0xff, 0xfe]))
  await assert.rejects(load(path), { code: 'config-unreadable', message: /not UTF-8/ })
  await assert.rejects(load(join(path, '../missing')), { code: 'config-unreadable', message: /does not exist/ })
  await assert.rejects(load(join(path, '..')), { code: 'config-unreadable', message: /is a directory/ })
  await assert.rejects(load(await writeConfig(t, `# ${'x'.repeat(2_000_000)}`)), {
    code: 'config-unreadable',
    message: /more than 1048576 bytes/,
  })
})

const CLEAN = 'name: web1\nseed: true\ngossip-port: 17946\ns3-path-style: on\ntags:\n  city: Zürich\ndest-roots:\n  - /srv/a\n  - /srv/b\n'

test('a file gives the same configuration however it was saved or typed', async (t) => {
  const windows = CLEAN.replaceAll('\n', '\r\n')
  const variants = {
    'Notepad, UTF-8': `\uFEFF${windows}`,
    'PowerShell 5': Buffer.from(`\uFEFF${windows}`, 'utf16le'),
    'two files joined': `\uFEFF${CLEAN.replace('tags', '\uFEFFtags')}`,
    'Ctrl-Z at the end': `${windows}\u001A`,
    'indented by tabs': CLEAN.replaceAll('  ', '\t'),
    'tabs and spaces around values': CLEAN.replaceAll(': ', ':\t').replaceAll('\n', ' \t\n\t\n'),
    'all lines indented': CLEAN.replaceAll(/^/gm, '    '),
    'camel case': CLEAN.replace('gossip-port', 'gossipPort').replace('dest-roots', 'DestRoots'),
    'as flags and words': CLEAN.replace('gossip-port', '--gossip-port').replace('dest-roots', 'Dest roots'),
    'other words for yes': CLEAN.replace('true', 'Y').replace(': on', ': Yes'),
  }
  const configOf = async (content: string | Buffer) =>
    (await loadConfig({ file: await writeConfig(t, content), flags: {}, environment: {} })).config
  const clean = await configOf(CLEAN)
  for (const [name, content] of Object.entries(variants)) assert.deepEqual(await configOf(content), clean, name)
})

test('a typing error that cannot be fixed is reported with its line and its cause', async (t) => {
  for (const [content, message] of [
    ['name = a', /line 1: .*colon in place of the equals sign/],
    ['name: a\nseed=true\nquota: 1G', /line 2: .*colon in place of the equals sign/],
    ['# mine\nname:a\nseed: true', /line 2: a space is missing/],
    ['name: a\nquota 1G', /line 2: a colon is missing/],
    ['name: a\n\n seed: true', /line 3: it is indented, but/],
    ['```yaml\nname: a\n```', /line 1: it is a fence of Markdown/],
    ['[agent]\nname: a', /line 1: .*no \[sections\]/],
    ['name: a\n; mine\nseed: true', /line 2: a comment begins with #/],
    ['hooks:\n  - |\n    a=case $1 in x) true\n    ;;\n    esac\nquota 1G', /line 6: a colon is missing/],
    ['tags:\n  a: b\n\tc: d', /line 3: it is indented by a tab/],
    ['dest-roots:\n  - /a\n    - /b', /line 2: the next item of this list is indented more/],
    ['name: a\ndata: “/srv/data”', /line 2: .*typographic quotes/],
    [Buffer.concat([Buffer.from('name: a\n'), Buffer.from('seed: true\r\n', 'utf16le')]), /line 2 .*mix of two encodings/],
    [Buffer.from(CLEAN, 'utf16le'), /line 1 .*UTF-16 without a byte-order mark/],
  ] as const)
    await assert.rejects(load(await writeConfig(t, content)), { code: 'config-unreadable', message })
})

test('a value may begin with an apostrophe', async (t) => {
  assert.match(JSON.stringify(await load(await writeConfig(t, 'tags: { site: ’s-Hertogenbosch }'))), /"site":"’s-Hertogenbosch"/)
})

test('a mistyped option is explained by the nearest ones', async (t) => {
  for (const [key, meant] of Object.entries({
    GOSIP_PORT: 'gossip-port',
    logLvl: 'log-level',
    'data-dir': 'data',
    node_name: 'name',
    'port-http': 'http-port',
    port: 'gossip-port or swarm-port or http-port',
  }))
    await assert.rejects(load(await writeConfig(t, `\n${key}: 1`)), { message: /agent\.yaml:2/, advice: `Did you mean ${meant}?` })
})

test('a node that is being secured may name addresses beyond loopback already', async (t) => {
  const given = { file: await writeConfig(t, 'data: data\nhttp-bind: 0.0.0.0\n'), flags: {}, environment: {} }
  await assert.rejects(loadConfig(given), { code: 'config-invalid' })
  const { config } = await loadConfig({ ...given, isSecuring: true })
  assert.deepEqual([config.bind, config.isInsecure], ['0.0.0.0', false])
})

test('the state directory follows XDG_STATE_HOME where that is absolute', () => {
  assert.equal(hostFacts({ XDG_STATE_HOME: '/var/state' }).stateDirectory, '/var/state')
  assert.match(hostFacts({ XDG_STATE_HOME: 'state' }).stateDirectory, /\/\.local\/state$/)
  assert.match(hostFacts({}).stateDirectory, /\/\.local\/state$/)
})
