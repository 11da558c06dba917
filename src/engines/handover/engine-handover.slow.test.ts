/** The agent gets the upstreams that containerd, docker and k3s have. A registry whose pulls would change is left out. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { RegistrySettingsFile } from '../../core/lib/mirror/registry-settings.ts'
import { findDocker } from '../docker/docker.ts'
import { Draft } from '../draft.ts'
import { processFiles, SampleMachine } from '../testing/sample-machine.ts'

const CONTAINERD = { containerd: 'containerd v2.0.9' }
const CONFIG = '/etc/containerd/config.toml'
const HOSTS = '/etc/containerd/certs.d'
const TABLE = 'plugins."io.containerd.grpc.v1.cri".registry'
const WITH_PATH = { [CONFIG]: `version = 2\n[${TABLE}]\nconfig_path = "${HOSTS}"\n` }
const HANDED = '/etc/polycast/engines'
/** containerd tells each mirror which registry is meant, and sends it the credentials of the pull. */
const MIRROR = { ns: true, credentials: true }

test('hosts files: order, server, paths, capabilities and headers are handed over', async (context) => {
  const machine = SampleMachine.with(context, CONTAINERD, {
    ...WITH_PATH,
    [`${HOSTS}/docker.io/hosts.toml`]: `server = "vetted.example.com/api"
[host."https://harbor.example.com/v2/hub"]
  override_path = true
  header = { x-team = ["a", "b"] }
[host."https://push.example.com"]
  capabilities = ["push"]
[host."http://blobs.example.com:5000"]
  capabilities = ["pull"]
  skip_verify = true
`,
    [`${HOSTS}/plain.example.com_5000_/hosts.toml`]: 'server = "http://plain.example.com:5000"\n',
    [`${HOSTS}/_default/hosts.toml`]: '[host."https://cache.example.com"]\n',
    // These directories must not become entries, because the agent would refuse a settings file with their names as keys.
    [`${HOSTS}/index.docker.io`]: null,
    [`${HOSTS}/old_files`]: null,
  })
  await machine.setUp()
  assert.deepEqual(machine.handed('containerd').registries, {
    '*': { upstreams: [{ url: 'https://cache.example.com', ...MIRROR }, {}] },
    'docker.io': {
      upstreams: [
        { url: 'https://harbor.example.com', prefix: 'hub', headers: { 'x-team': 'a, b' }, ...MIRROR },
        { url: 'https://blobs.example.com:5000', capabilities: ['pull'], verify: false, ...MIRROR },
        { url: 'http://blobs.example.com:5000', capabilities: ['pull'], ...MIRROR },
        { url: 'https://vetted.example.com/api/v2', ...MIRROR },
      ],
    },
    'plain.example.com:5000': { http: true },
  })
  assert.match(machine.file(`${HOSTS}/docker.io/hosts.toml`), /"polycast-engine" = "containerd"/)
  assert.match(machine.tree()[`${HANDED}/containerd.json`] ?? '', /^600 /, 'a header may be a secret')
})

test('certificates are copied, a key is kept from other users and from the output, and a later run takes new ones', async (context) => {
  const folder = `${HOSTS}/own.example.com`
  const key = '-----BEGIN PRIVATE KEY-----\ns3cret'
  const machine = SampleMachine.with(context, CONTAINERD, {
    ...WITH_PATH,
    '/etc/group': `polycast:x:${process.getgid?.()}:\n`,
    [`${folder}/ca.crt`]: 'first',
    [`${folder}/node.cert`]: 'ours',
    [`${folder}/node.key`]: key,
  })
  const before = machine.tree()
  const report = await machine.setUp()
  const copies = (): unknown[] => {
    const { ca, client } = machine.handed('containerd').registries['own.example.com'] ?? {}
    return [ca?.[0], client?.[0]?.cert, client?.[0]?.key].map((path) => machine.tree()[`${HANDED}/${path}`])
  }
  assert.deepEqual(copies(), ['644 first', '644 ours', `640 ${key}`])
  machine.put(`${folder}/ca.crt`, 'second')
  const again = await machine.setUp()
  assert.equal(copies()[0], '644 second')
  assert.equal(again.engines[0]?.action, undefined, 'the engine needs no restart for that')
  machine.put(`${folder}/ca.crt`, 'first')
  const record = machine.file('/var/lib/polycast-engines/record.json')
  assert.doesNotMatch(JSON.stringify([report, record, await machine.setUp({ isUndo: true })]), /s3cret/)
  assert.deepEqual(machine.tree(), before)
})

test('the recorded digests match the files after setup, and a run after an edit hands over the new upstream', async (context) => {
  const file = `${HOSTS}/ghcr.io/hosts.toml`
  const machine = SampleMachine.with(context, CONTAINERD, { ...WITH_PATH, [file]: 'server = "https://old.example.com"\n' })
  for (const host of ['old', 'new']) {
    machine.put(file, machine.file(file).replace('old', host))
    await machine.setUp()
    const { upstreams, inputs } =
      (JSON.parse(machine.file(`${HANDED}/containerd.json`)) as RegistrySettingsFile).registries['ghcr.io'] ?? {}
    assert.deepEqual(upstreams, [{ url: `https://${host}.example.com`, ...MIRROR }])
    const text = machine.file(file)
    assert.deepEqual(inputs, [{ path: file, sha256: createHash('sha256').update(text).digest('hex'), bytes: text.length }])
  }
})

test('when an earlier setup wrote no files for the agent, a new run adds them and drops an entry that changes pulls', async (context) => {
  const machine = SampleMachine.with(context, { podman: 'podman version 5.4.2' }, {})
  await machine.setUp()
  const path = '/var/lib/polycast-engines/record.json'
  const record = JSON.parse(machine.file(path)) as { files: { path: string }[] }
  machine.put(path, JSON.stringify({ ...record, files: record.files.filter((file) => !file.path.startsWith(HANDED)) }))
  rmSync(join(machine.root, '/etc/polycast'), { recursive: true })
  machine.put('/etc/containers/policy.json', '{"transports": {"docker": {"quay.io": [{"type": "signedBy"}]}}}')
  await machine.setUp()
  assert.deepEqual(Object.keys(machine.handed('podman').registries), ['docker.io', 'ghcr.io', 'registry.k8s.io'])
  assert.doesNotMatch(machine.file('/etc/containers/registries.conf.d/polycast.conf'), /quay/)
})

const LEFT_OUT: readonly (readonly [what: string, version: string, text: string, reason: RegExp])[] = [
  ['a mirror on loopback', 'v2.0.9', '[host."http://localhost:5000"]\n', /another registry on each machine/],
  ['no host that may be pulled from', 'v2.0.9', 'server = "https://ghcr.io"\ncapabilities = ["push"]\n', /allows no host/],
  ['a missing certificate', 'v2.0.9', 'ca = "gone.crt"\n', /gone\.crt cannot be read/],
  ['an API at the root', 'v2.0.9', '[host."https://cache.example.com"]\noverride_path = true\n', /cannot follow/],
  ['a file that containerd ignores', '1.6.20', 'server = "https://other.example.com"\n', /ignores .* would put it in force/],
]

for (const [what, version, text, reason] of LEFT_OUT) {
  test(`a registry is left out, with the reason: ${what}`, async (context) => {
    const file = `${HOSTS}/ghcr.io/hosts.toml`
    const machine = SampleMachine.with(context, { containerd: `containerd ${version}` }, { ...WITH_PATH, [file]: text })
    const { engines } = await machine.setUp()
    assert.match(engines[0]?.leftOut['ghcr.io'] ?? '', reason)
    assert.equal(machine.file(file), text)
  })
}

test('a named registry is left out if it is on loopback, or if its own file would hide the server of _default', async (context) => {
  const machine = SampleMachine.with(context, CONTAINERD, {
    ...WITH_PATH,
    [`${HOSTS}/_default/hosts.toml`]: 'server = "https://a.example.com"',
  })
  const { engines, files } = await machine.setUp({ registries: ['ghcr.io', 'localhost:5000'] })
  assert.deepEqual(Object.keys(engines[0]?.leftOut ?? {}), ['ghcr.io', 'localhost:5000'])
  assert.ok(files.every(({ path }) => path.startsWith(HANDED)))
})

test('an agent on another machine gets only registries that need no settings', async (context) => {
  const machine = SampleMachine.with(context, CONTAINERD, {
    ...WITH_PATH,
    [`${HOSTS}/ghcr.io/hosts.toml`]: '[host."https://a.example.com"]',
  })
  const { engines, files } = await machine.setUp({ mirror: '192.0.2.1:5001' })
  assert.match(engines[0]?.leftOut['ghcr.io'] ?? '', /does not read this machine's files/)
  assert.deepEqual(
    files.map(({ path }) => path),
    [`${HOSTS}/_default/hosts.toml`],
  )
})

test('config_path is not set if it would activate mirrors that containerd ignores so far', async (context) => {
  const machine = SampleMachine.with(context, CONTAINERD, {
    [CONFIG]: 'version = 3\n',
    [`${HOSTS}/ghcr.io/hosts.toml`]: '[host."https://a.example.com"]',
  })
  const { engines } = await machine.setUp()
  assert.equal(machine.file(CONFIG), 'version = 3\n')
  assert.match(engines[0]?.notes.join() ?? '', /do not follow .*ghcr\.io\/hosts\.toml now/)
})

test('hosts files that an earlier setup has activated stay active', async (context) => {
  const machine = SampleMachine.with(context, { containerd: 'containerd 1.6.20' }, {})
  await machine.setUp()
  const file = `${HOSTS}/_default/hosts.toml`
  machine.put(file, `server = "https://a.example.com"\n${machine.file(file)}`)
  await machine.setUp()
  assert.match(machine.file(CONFIG), /config_path/)
  assert.deepEqual(machine.handed('containerd').registries, { '*': { upstreams: [{ url: 'https://a.example.com', ...MIRROR }] } })
})

test('the old tables: endpoints and TLS settings are handed over, up to a mirror that has a login', async (context) => {
  const machine = SampleMachine.with(
    context,
    { containerd: 'containerd 1.7.24' },
    {
      [CONFIG]: `version = 2
[${TABLE}.mirrors."docker.io"]
  endpoint = ["https://cache.example.com", "https://registry-1.docker.io"]
[${TABLE}.mirrors."ghcr.io"]
  endpoint = ["private.example.com/v2/ghcr"]
[${TABLE}.configs."private.example.com".auth]
  password = "s3cret"
[${TABLE}.configs."own.example.com".tls]
  insecure_skip_verify = true
`,
    },
  )
  await machine.setUp()
  assert.deepEqual(machine.handed('containerd').registries, {
    '*': {},
    'docker.io': { upstreams: [{ url: 'https://cache.example.com', ...MIRROR }, {}] },
    'ghcr.io': { upstreams: [{ url: 'https://private.example.com', prefix: 'ghcr', ...MIRROR }] },
    'own.example.com': { verify: false },
    'private.example.com': {},
  })
})

test('k3s: rewritten names go to the endpoints alone, and a registry without a default endpoint gets none', async (context) => {
  const file = '/etc/rancher/k3s/registries.yaml'
  const endpoint = 'endpoint: ["https://cache.example.com"]'
  const text = `mirrors:\n  ghcr.io:\n    ${endpoint}\n    rewrite: { "^(.*)$": "ghcr/$1" }\n  quay.io:\n    ${endpoint}\n`
  const machine = SampleMachine.with(context, { k3s: 'k3s version v1.34.1+k3s1' }, { [file]: text })
  const cache = { url: 'https://cache.example.com', ...MIRROR }
  await machine.setUp()
  assert.deepEqual(machine.handed('k3s').registries, { '*': {}, 'ghcr.io': { upstreams: [cache] }, 'quay.io': { upstreams: [cache, {}] } })
  machine.put('/etc/rancher/k3s/config.yaml', 'disable-default-registry-endpoint: true\n')
  await machine.setUp()
  assert.deepEqual(machine.handed('k3s').registries, { 'ghcr.io': { upstreams: [cache] }, 'quay.io': { upstreams: [cache] } })
  assert.doesNotMatch(machine.file(file), /\*"/)
})

const DAEMON = '/etc/docker/daemon.json'

test("docker's own store: its mirrors and its proxy are handed over, and a flag leaves only docker out", async (context) => {
  const machine = SampleMachine.with(
    context,
    { dockerd: 'Docker version 28.5.2', podman: 'podman version 5.4.2' },
    {
      [DAEMON]: '{"registry-mirrors": ["https://10.1.2.3/"], "insecure-registries": ["10.0.0.0/8"], "proxies": {"no-proxy": ".lan"}}',
      '/etc/systemd/system/docker.service.d/proxy.conf':
        '[Service]\nEnvironment="HTTPS_PROXY=http://joe:a%%40b@proxy.lan:3128" "NO_PROXY=x"\n',
    },
  )
  await machine.setUp()
  assert.deepEqual(machine.handed('docker'), {
    registries: { 'docker.io': { upstreams: [{ url: 'https://10.1.2.3', verify: false, credentials: true }, {}] } },
    proxy: { https: 'http://joe:a%40b@proxy.lan:3128', exceptions: '.lan' },
  })
  assert.match(machine.tree()[`${HANDED}/docker.json`] ?? '', /^600 /)
  machine.put('/etc/default/docker', 'DOCKER_OPTS="--registry-mirror=https://cache.example.com"\n')
  const { engines } = await machine.setUp()
  assert.deepEqual(
    engines.map(({ leftOut }) => Object.keys(leftOut)),
    [['docker.io'], []],
  )
  assert.doesNotMatch(machine.file(DAEMON), /5001/)
})

test("docker with containerd's store keeps the settings of its flags, and a later setting asks for another run", async (context) => {
  const flags = ['--insecure-registry', 'reg.lan:5000', '--registry-mirror=https://cache.example.com']
  const machine = SampleMachine.with(context, { dockerd: 'Docker version 29.1.3' }, processFiles(7, ['dockerd', ...flags]))
  await machine.setUp()
  assert.match(machine.file('/etc/docker/certs.d/reg.lan:5000/hosts.toml'), /^server = "http:\/\/reg\.lan:5000"\nskip_verify = true/)
  assert.match(machine.file('/etc/docker/certs.d/_default/hosts.toml'), /"polycast-engine" = "docker"/)
  assert.deepEqual(machine.handed('docker').registries, {
    '*': {},
    'docker.io': { upstreams: [{ url: 'https://cache.example.com', ...MIRROR }, {}] },
    'reg.lan:5000': { upstreams: [{ verify: false }, { http: true }] },
  })
  machine.put(DAEMON, '{"insecure-registries": ["later.lan"]}')
  const action = await (await findDocker(machine, undefined))?.stale(new Draft(machine))
  assert.match(action?.reason ?? '', /hides docker's setting for later\.lan/)
  await machine.setUp()
  assert.ok(existsSync(join(machine.root, '/etc/docker/certs.d/later.lan/hosts.toml')))
})
