/** `polycast cache env` as a process, against an API that only describes its agent. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { start, type Result } from '../testing/test-cli.ts'
import { writeAptConfig } from './apt-config.ts'
import { otherIndexes } from './tool-settings.ts'
import { proxyExceptions, toolVariables } from './tool-variables.ts'

const LOCAL = new URL('http://127.0.0.1:5002')
const UPSTREAMS = { hf: 'https://hub.test', debian: 'http://deb.test/debian', tools: 'https://tools.test/x' }

async function folderOf(t: TestContext): Promise<string> {
  const folder = await mkdtemp(path.join(tmpdir(), "polycast-it's $(here)-"))
  t.after(() => rm(folder, { recursive: true }))
  return folder
}

async function cacheEnv(t: TestContext, info: object, environment: NodeJS.ProcessEnv, ...flags: string[]): Promise<Result> {
  const server = createServer((_, response) => response.end(JSON.stringify({ name: 'n1', version: '0.1.0', addresses: {}, ...info })))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => void server.close())
  return start(server.address() as AddressInfo, ['cache', 'env', ...flags], { APT_CONFIG: '', ...environment }).result
}

test('each tool gets the URL of its upstream, and an index with a path is taken as it is', () => {
  assert.deepEqual(toolVariables(LOCAL, { ...UPSTREAMS, pypi: 'https://index.test', npm: 'https://npm.test' }, {}), {
    HF_ENDPOINT: 'http://127.0.0.1:5002/hf',
    HF_HUB_DISABLE_XET: '1',
    PIP_TRUSTED_HOST: '127.0.0.1:5002',
    PIP_INDEX_URL: 'http://127.0.0.1:5002/pypi/simple/',
    UV_INDEX_URL: 'http://127.0.0.1:5002/pypi/simple/',
    npm_config_registry: 'http://127.0.0.1:5002/npm/',
    npm_config_omit_lockfile_registry_resolved: 'true',
  })
  assert.equal(toolVariables(LOCAL, { pypi: 'https://index.test/team/simple' }, {})['PIP_INDEX_URL'], 'http://127.0.0.1:5002/pypi/')
  const { NPM_CONFIG_REGISTRY } = toolVariables(LOCAL, { npm: 'https://npm.test' }, { NPM_CONFIG_REGISTRY: 'https://npm.test' })
  assert.equal(NPM_CONFIG_REGISTRY, 'http://127.0.0.1:5002/npm/')
})

test("the user's trusted hosts and proxy exceptions stay, and a second run adds nothing", async (t) => {
  const [address, upstreams] = [new URL('http://[fd00::7]:5002'), { pypi: 'https://index.test' }]
  const variablesFor = async (given: NodeJS.ProcessEnv) => ({
    ...toolVariables(address, upstreams, given),
    ...(await proxyExceptions(address, given)),
  })
  const before = { HTTPS_PROXY: 'http://proxy.test', NO_PROXY: 'a.test, .b.test', PIP_TRUSTED_HOST: 'old.test', UV_DEFAULT_INDEX: 'x' }
  const variables = await variablesFor(before)
  assert.deepEqual(
    [variables['PIP_TRUSTED_HOST'], variables['no_proxy'], variables['NO_PROXY'], variables['UV_DEFAULT_INDEX']],
    ['old.test [fd00::7]:5002', 'a.test,.b.test,fd00::7', 'a.test,.b.test,fd00::7', 'http://[fd00::7]:5002/pypi/simple/'],
  )
  assert.deepEqual(await variablesFor({ ...before, ...variables }), variables)
  assert.deepEqual(await proxyExceptions(address, { http_proxy: 'http://proxy.test', no_proxy: '*' }), { no_proxy: '*', NO_PROXY: '*' })
  const HOME = await folderOf(t)
  assert.deepEqual(await proxyExceptions(address, { HOME, http_proxy: '' }), {})
  assert.equal((await proxyExceptions(address, { HOME, npm_config_proxy: 'http://proxy.test' }))['no_proxy'], 'fd00::7')
  await writeFile(path.join(HOME, '.npmrc'), 'https-proxy = "http://proxy.test"\r\n')
  assert.equal((await proxyExceptions(address, { HOME }))['no_proxy'], 'fd00::7')
})

test("the user's own indexes are found in variables and files, except the upstream and the cache", async (t) => {
  const HOME = await folderOf(t)
  await mkdir(path.join(HOME, '.config/uv'), { recursive: true })
  const uv = ['\uFEFFindex-url = "https://a.test/simple"', '# index-url = "https://old.test"', '[[index]]', 'url = "https://more.test"']
  uv.push('[[index]]', 'name = "own"', 'url = "https://c.test"', 'default = true')
  await writeFile(path.join(HOME, '.config/uv/uv.toml'), uv.join('\r\n'))
  await writeFile(path.join(HOME, 'pip.conf'), '[global]\nextra-index-url = https://extra.test\nindex_url: https://index.test/team-2\n')
  await writeFile(path.join(HOME, '.npmrc'), '@team:registry=https://scoped.test/\nregistry=https://b.test/\n')
  const environment = { HOME, VIRTUAL_ENV: HOME, PIP_INDEX_URL: 'https://index.test/team/simple', UV_INDEX_URL: `${LOCAL.href}pypi/` }
  const found = async (name: string): Promise<string[]> =>
    (await otherIndexes(name, new URL('https://index.test/team'), LOCAL, environment))
      .filter(({ place }) => !path.isAbsolute(place) || place.startsWith(HOME))
      .map(({ url }) => url!.href)
  assert.deepEqual(await found('pypi'), ['https://index.test/team-2', 'https://a.test/simple', 'https://c.test/'])
  assert.deepEqual([await found('npm'), await found('hf'), await found('debian')], [['https://b.test/'], [], []])
})

test("an index is found in each tool's own form, also where only the tool can read its value", async (t) => {
  for (const [name, file, text] of [
    ['npm', '.npmrc', 'registry=${REGISTRY}'],
    ['npm', '.yarnrc', 'registry "https://own.test"'],
    ['npm', '.bunfig.toml', '[install]\nregistry = { token = "a", url = "https://own.test" }'],
    ['npm', '.config/pnpm/rc', 'registry=https://own.test'],
    ['npm', 'etc/npmrc', `registry=${LOCAL.origin}/company/`],
    ['pypi', 'xdg/pip/pip.conf', '[global]\nindex-url =\n  file:///srv/wheels'],
    ['pypi', '.config/uv/uv.toml', 'index = [{ url = "https://own.test", default = true }]'],
  ] as const) {
    const HOME = await folderOf(t)
    const place = path.join(HOME, file)
    await mkdir(path.dirname(place), { recursive: true })
    await writeFile(place, text)
    const environment = { HOME, PATH: `${HOME}/bin`, XDG_CONFIG_DIRS: `${HOME}/xdg` }
    const found = await otherIndexes(name, new URL('https://index.test'), LOCAL, environment)
    assert.ok(
      found.some((one) => one.place === place),
      file,
    )
  }
})

test('a tool with a private index gets no variable, and the note does not show its credentials', async (t) => {
  const info = { addresses: { cache: '127.0.0.1:5002' }, cache: { hf: 'https://hub.test' } }
  const withApt = { ...info, cache: UPSTREAMS }
  const environment = { HF_ENDPOINT: 'https://ann:secret@own.test/secret', XDG_CACHE_HOME: await folderOf(t) }
  const { code, stdout, stderr } = await cacheEnv(t, withApt, environment)
  assert.deepEqual([code, stdout.includes('HF_'), stdout.includes('APT_CONFIG'), stderr.includes('secret')], [3, false, true, false])
  assert.match(stderr, /HF_ENDPOINT names the source https:\/\/own\.test\. Its tool gets no variable, because https:\/\/hub\.test/)
  assert.equal((await cacheEnv(t, info, { HF_ENDPOINT: 'https://own.test' }, '--allow', 'index-replaced')).code, 0)
  assert.equal((await cacheEnv(t, info, { HF_ENDPOINT: 'https://huggingface.co' })).code, 0)
})

test("apt's file includes the user's own one, also after a second run, and takes no text for a host", async (t) => {
  const folder = await folderOf(t)
  const own = path.join(folder, 'own.conf')
  await writeFile(own, 'APT::Get::Assume-Yes "true";\n')
  const hosts = ['deb.test', '[fd00::1]', 'deb.test']
  const file = await writeAptConfig(LOCAL, hosts, { XDG_CACHE_HOME: folder, APT_CONFIG: own })
  assert.deepEqual((await readFile(file, 'utf8')).split('\n').slice(1), [
    `#include "${own}";`,
    'Binary::http::Acquire::http::Proxy::deb.test "http://127.0.0.1:5002";',
    'Binary::http::Acquire::http::Proxy::fd00::1 "http://127.0.0.1:5002";',
    '',
  ])
  assert.equal(await writeAptConfig(LOCAL, hosts, { XDG_CACHE_HOME: folder, APT_CONFIG: file }), file)
  await assert.rejects(writeAptConfig(LOCAL, ['a";b'], { XDG_CACHE_HOME: folder }), /a";b is not a host name/)
})

test('a shell reads the same values as --json gives, whatever characters they have', async (t) => {
  const cache = { ...UPSTREAMS, odd: 'https://odd.test/\necho run' }
  const info = { addresses: { cache: '0.0.0.0:5002' }, cache }
  const environment = { XDG_CACHE_HOME: await folderOf(t) }
  const [text, json] = await Promise.all([cacheEnv(t, info, environment), cacheEnv(t, info, environment, '--json')])
  const { variables, upstreams } = JSON.parse(json.stdout) as { variables: Record<string, string>; upstreams: unknown[] }
  const read = execFileSync('sh', ['-c', 'eval "$0"; printenv HF_ENDPOINT; printenv APT_CONFIG', text.stdout], { encoding: 'utf8' })
  assert.equal(read, `http://127.0.0.1:5002/hf\n${variables['APT_CONFIG']}\n`)
  assert.match(await readFile(variables['APT_CONFIG']!, 'utf8'), /^\/\/.*\n\S+::deb\.test "http:\/\/127\.0\.0\.1:5002";\n$/)
  assert.match(text.stdout, /^# tools: http:\/\/127\.0\.0\.1:5002\/tools stands for https:\/\/tools\.test\/x$/m)
  assert.deepEqual(upstreams[0], { name: 'hf', url: 'http://127.0.0.1:5002/hf', upstream: 'https://hub.test' })
})

test("if apt's file cannot be written, it says so and sets the other tools", async (t) => {
  const info = { addresses: { cache: '127.0.0.1:5002' }, cache: UPSTREAMS }
  const { code, stdout, stderr } = await cacheEnv(t, info, { XDG_CACHE_HOME: '/dev/null' })
  assert.deepEqual([code, stdout.includes('HF_ENDPOINT'), stdout.includes('APT_CONFIG')], [3, true, false])
  assert.match(stderr, /apt will not use the cache/)
})

test('an agent without a cache gives nothing to evaluate, and an error that shows the option', async (t) => {
  const { code, stdout, stderr } = await cacheEnv(t, {}, {})
  assert.deepEqual([code, stdout], [1, ''])
  assert.match(stderr, /n1 \(version 0\.1\.0\) has no cache[^]*--cache hf=https:[^]*upgrade/)
})
