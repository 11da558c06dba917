import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import { CERTIFICATE } from '../../../transfer/sources/testing/certificate.ts'
import type { Repository } from '../reference.ts'
import { readOperatorSettings } from './operator-settings.ts'
import type { Route } from './registry-route.ts'
import { Routes, type RoutesOptions } from './route-choice.ts'

const APP = { host: 'images.example', name: 'team/app' }
const NGINX = { host: 'docker.io', name: 'library/nginx' }

function machine(t: TestContext) {
  const root = mkdtempSync(join(tmpdir(), 'polycast-routes-'))
  t.after(() => rmSync(root, { recursive: true }))
  const clock = new ManualClock(0)
  const write = (path: string, content: string | object): string => {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), typeof content === 'string' ? content : JSON.stringify(content))
    return join(root, path)
  }
  const routes = (registries: object = {}, more: Partial<RoutesOptions> = {}): Routes => {
    const settings = readOperatorSettings(write('registries.yaml', { registries }), clock)
    const directory = join(root, 'etc/polycast/engines')
    return new Routes({ operator: () => settings, directory, clock, insecure: [], named: [], nodeName: 'n1', isOneMachine: false, ...more })
  }
  const engine = (name: string, content: string | object): string => write(`etc/polycast/engines/${name}.json`, content)
  return { root, clock, write, routes, engine }
}

function urlsOf({ upstreams }: Route): string[] {
  return upstreams.map(({ endpoint, repository }) => `${endpoint.root}/${repository.name}`)
}

test('upstreams have a prefix, a path of their own, or stand for the registry itself', (t) => {
  const upstreams = [{ url: 'https://Harbor.example/', prefix: 'hub' }, { url: 'http://[fd00::1]:5000/api/v2/' }, {}]
  const route = machine(t).routes({ 'Index.Docker.io': { upstreams } }).of(NGINX)
  assert.deepEqual(urlsOf(route), [
    'https://harbor.example/v2/hub/library/nginx',
    'http://[fd00::1]:5000/api/v2/library/nginx',
    'https://registry-1.docker.io/v2/library/nginx',
  ])
  assert.deepEqual(
    route.upstreams.map(({ takesCredentials }) => takesCredentials),
    [false, false, true],
  )
})

test('the longest key counts, and an upstream gets the name without the path of the key', (t) => {
  const at = (host: string): object => ({ upstreams: [{ url: `https://${host}` }] })
  const routes = machine(t).routes({
    '*': at('all'),
    '*.example': at('domain'),
    'images.example': at('host'),
    'images.example/team': at('path'),
  })
  const urlOf = (host: string, name: string): string | undefined => urlsOf(routes.of({ host, name }))[0]
  assert.equal(urlOf('images.example', 'team/app'), 'https://path/v2/app')
  assert.equal(urlOf('images.example', 'teams/app'), 'https://host/v2/teams/app')
  assert.equal(urlOf('a.b.example:5000', 'app'), 'https://domain/v2/app')
  assert.equal(urlOf('constructor', 'app'), 'https://all/v2/app')
})

test('the settings of a host apply where it is the upstream of another registry, and mirror-insecure still counts', (t) => {
  const { write, routes } = machine(t)
  write('ca.pem', CERTIFICATE)
  write('login', 'robot:pass:word\r\n')
  const settings = {
    'docker.io': { upstreams: [{ url: 'https://cache.example' }, {}] },
    'cache.example': { ca: ['ca.pem'], login: 'login' },
  }
  const [cache, hub] = routes(settings).of(NGINX).upstreams
  assert.deepEqual([cache!.endpoint.tls?.authorities, cache!.login], [[CERTIFICATE], { user: 'robot', password: 'pass:word' }])
  assert.deepEqual([hub!.endpoint.tls, hub!.login], [undefined, undefined])
  assert.deepEqual(urlsOf(routes({}, { insecure: ['images.example'] }).of(APP)), ['http://images.example/v2/team/app'])
})

test('two nodes have one route only with the same upstreams, and never for a registry on their own machine', (t) => {
  const { routes, write } = machine(t)
  write('ca.pem', CERTIFICATE)
  write('login', 'robot:secret')
  const idOf = (entry: object, nodeName = 'n1'): string => routes({ [APP.host]: entry }, { nodeName }).of(APP).id
  const cache = { upstreams: [{ url: 'https://cache.example' }] }
  assert.equal(idOf({ ca: ['ca.pem'] }), '')
  assert.equal(idOf(cache), idOf(cache, 'n2'))
  const differing = [
    {},
    cache,
    { upstreams: [...cache.upstreams, {}] },
    { login: 'login' },
    { via: 'seeds' },
    { verify: false },
    { headers: { tenant: 'a' } },
  ]
  assert.equal(new Set(differing.map((entry) => idOf(entry))).size, differing.length)
  const isShared = (repository: Repository, isOneMachine: boolean, settings: object = {}): boolean =>
    new Set(['n1', 'n2'].map((nodeName) => routes(settings, { nodeName, isOneMachine }).of(repository).id)).size === 1
  for (const host of ['localhost:5000', 'kind.localhost', '127.0.0.1:5000', '[::1]:5000'])
    assert.ok(!isShared({ ...APP, host }, false), host)
  assert.ok(!isShared(APP, false, { '*': { upstreams: [{ url: 'http://127.0.0.1:30020' }] } }))
  assert.ok(isShared({ ...APP, host: '127.0.0.1:5000' }, true))
})

test('each engine gets its own upstreams, and a request that may be from two engines that disagree is refused', (t) => {
  const { routes, engine } = machine(t)
  const at = (host: string): object => ({ registries: { [APP.host]: { upstreams: [{ url: `https://${host}` }] } } })
  engine('containerd', at('one'))
  engine('k3s', at('two'))
  engine('podman', { registries: { [APP.host]: { blocked: true } } })
  const all = routes({ [APP.host]: { upstreams: [{ url: 'https://operator' }] } })
  assert.deepEqual(urlsOf(all.forRequest(APP, 'query', 'k3s')), ['https://two/v2/team/app'])
  assert.deepEqual(urlsOf(all.forRequest(APP, 'none', undefined)), ['https://operator/v2/team/app'])
  assert.deepEqual(urlsOf(all.of(APP)), ['https://one/v2/team/app'])
  assert.throws(() => all.forRequest(APP, 'path', undefined), { code: 'registry-blocked' })
  assert.throws(() => all.forRequest(APP, 'query', undefined), /k3s\.json has other upstreams/)
  assert.equal(all.forRequest(NGINX, 'query', undefined).id, '')
  for (const name of ['docker', '../engines/k3s']) assert.throws(() => all.forRequest(APP, 'query', name), /sees no file for it/)
})

test('image pull follows the engine that says most about a registry', (t) => {
  const { routes, engine, write } = machine(t)
  const ca = [write('ca.pem', CERTIFICATE)]
  engine('podman', { registries: { [APP.host]: { ca }, [NGINX.host]: { blocked: true } } })
  for (const silent of [{ '*': {} }, { '*': { headers: { tenant: 'a' } } }, { [APP.host]: { inputs: [] } }]) {
    engine('containerd', { registries: silent })
    assert.deepEqual(routes().of(APP).upstreams[0]!.endpoint.tls?.authorities, [CERTIFICATE])
    assert.equal(routes().forRequest(APP, 'query', 'containerd').upstreams[0]!.endpoint.tls, undefined)
    assert.throws(() => routes().of(NGINX), { code: 'registry-blocked' })
  }
  engine('podman', { registries: { [APP.host]: {} }, proxy: { https: 'http://proxy.example' } })
  assert.equal(routes().of(APP).upstreams[0]!.endpoint.tls?.proxies?.https.url, 'http://proxy.example')
  engine('docker', { registries: { [APP.host]: { upstreams: [{ url: 'https://cache.example' }] } } })
  assert.deepEqual(urlsOf(routes().of(APP)), ['https://cache.example/v2/team/app'])
})

test("settings are not used once the engine's own file has changed, until setup writes them anew", (t) => {
  const { routes, engine, write, clock, root } = machine(t)
  const path = '/etc/containerd/certs.d/images.example/hosts.toml'
  const setUp = (text: string): void => {
    write(path, text)
    const unseen = { path: '/etc/not-mounted/config.toml', sha256: 'ab' }
    engine('containerd', { inputs: [unseen], registries: { [APP.host]: { inputs: [{ path, sha256: hash('sha256', text) }] } } })
  }
  setUp('first')
  const all = routes()
  const later = (repository: Repository = APP): Route => {
    clock.advance(1000)
    return all.forRequest(repository, 'query', undefined)
  }
  assert.equal(later().id, '')
  write(path, 'the second')
  assert.throws(() => later(), /hosts\.toml has changed since polycast image setup/)
  assert.equal(later(NGINX).id, '')
  setUp('the second')
  assert.equal(later().id, '')
  rmSync(root + path)
  assert.throws(() => later(), /has changed/)
  engine('containerd', '{"registries":')
  assert.throws(() => later(NGINX), { code: 'registry-settings-unusable' })
})

test("a slip in the operator's file is named with its place", (t) => {
  const { write, clock } = machine(t)
  write('empty', '')
  const slips: [string, RegExp][] = [
    ['registries:\n  a.example: {block: true}', /a\.example.*block/],
    ['registries:\n  https://a.example: {}', /none of HOST/],
    ['registries:\n  docker.io: {}\n  index.docker.io: {}', /docker\.io is there twice/],
    ['registries:\n  a.example: {upstreams: [{url: "https://me:secret@b.example"}]}', /upstreams > 0 > url/],
    ['registries:\n  a.example: {ca: [absent.pem]}', /absent\.pem cannot be read/],
    ['registries:\n  a.example: {login: empty}', /does not hold USER:PASSWORD/],
    ['registries:\n  "*": {login: empty}', /every registry/],
    ['registries:\n  a: b: secret', /line 2/],
  ]
  for (const [text, expected] of slips) {
    assert.throws(
      () => readOperatorSettings(write('slip.yaml', text), clock),
      ({ code, message }: Error & { code: string }) => code === 'config-invalid' && expected.test(message) && !message.includes('secret'),
      text,
    )
  }
  assert.deepEqual(readOperatorSettings(write('slip.yaml', '# nothing yet\r\n'), clock).registries, {})
})
