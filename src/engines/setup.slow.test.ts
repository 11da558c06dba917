/** Setting engines up and back: the mirror comes first, everything else stays as it was, to the byte. */
import assert from 'node:assert/strict'
import { renameSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { checkEngines } from './check.ts'
import { SAMPLES } from './testing/sample-configs.ts'
import { SampleMachine, type Files } from './testing/sample-machine.ts'

/** Files as people and their editors save them. */
const SAVED: Readonly<Record<string, (text: string) => string>> = {
  'as it is': (text) => text,
  'by Windows, with empty lines at the top and no end of the last one': (text) =>
    `\ufeff\r\n\r\n${text.trimEnd().replaceAll('\n', '\r\n')}`,
}

function savedAs(files: Files, save: (text: string) => string): Files {
  return Object.fromEntries(
    Object.entries(files).map(([path, text]) => {
      const isConfig = typeof text === 'string' && /\.(?:toml|json|conf|yaml)$/.test(path)
      return [path, isConfig ? save(text) : text]
    }),
  )
}

async function asked(machine: SampleMachine, registries: readonly string[]): Promise<Record<string, string>> {
  const found: Record<string, string> = {}
  for (const registry of registries) {
    const [checked] = await checkEngines(machine, {
      runtime: 'auto',
      config: undefined,
      mirror: undefined,
      reference: `${registry}/example/app:1`,
    })
    for (const verdict of checked?.verdict.registries ?? []) found[registry] = `${verdict.asks} ${verdict.reason ?? ''}`.trim()
  }
  return found
}

for (const [name, { programs, files, registries }] of Object.entries(SAMPLES)) {
  for (const [how, save] of Object.entries(SAVED)) {
    test(`${name}, saved ${how}: the mirror comes first, a second setup changes nothing, undo restores all`, async (context) => {
      const machine = SampleMachine.with(context, programs, savedAs(files, save))
      const before = machine.tree()
      const dry = await machine.setUp({ isDryRun: true })
      assert.deepEqual(machine.tree(), before, 'a dry run writes nothing')
      const report = await machine.setUp()
      assert.deepEqual(report.files, dry.files)
      assert.deepEqual(await asked(machine, registries), Object.fromEntries(registries.map((registry) => [registry, 'first'])))
      const checked = await checkEngines(machine, { runtime: 'auto', config: undefined, mirror: undefined, reference: undefined })
      const unused = checked.flatMap(({ verdict }) => verdict.registries).filter(({ asks }) => asks === 'never')
      assert.deepEqual(unused, [], 'the check lists no registry that setup has passed over')
      const between = machine.tree()
      const again = await machine.setUp()
      assert.deepEqual([again.files, machine.tree()], [[], between])
      await machine.setUp({ isUndo: true })
      assert.deepEqual(machine.tree(), before)
      assert.deepEqual((await machine.setUp({ isUndo: true })).files, [])
    })
  }
}

test('a further setup goes on from the one before: more registries, another address of the mirror', async (context) => {
  const machine = SampleMachine.with(context, { podman: 'podman version 5.4.2', containerd: 'containerd 1.7.24' }, {})
  const before = machine.tree()
  await machine.setUp({ registries: ['registry.example.com:5000'] })
  const file = '/etc/containers/registries.conf.d/polycast.conf'
  assert.doesNotMatch(machine.file(file), /docker\.io/)
  assert.match(machine.file('/etc/containerd/certs.d/registry.example.com:5000/hosts.toml'), /127\.0\.0\.1:5001/)
  await machine.setUp({ mirror: '127.0.0.1:5009' })
  assert.match(machine.file(file), /"127\.0\.0\.1:5009\/docker\.io"[^]*"127\.0\.0\.1:5009\/registry\.example\.com_5000"/)
  assert.doesNotMatch(Object.values(machine.tree()).join('\n').replace(machine.file('/var/lib/polycast-engines/record.json'), ''), /:5001/)
  assert.deepEqual((await machine.setUp()).files, [])
  await machine.setUp({ isUndo: true })
  assert.deepEqual(machine.tree(), before)
})

test('a file that two engines read stays until both are set back', async (context) => {
  const machine = SampleMachine.with(context, { podman: 'podman version 5.4.2', crio: 'crio version 1.34.1' }, {})
  const before = machine.tree()
  await machine.setUp()
  const file = '/etc/containers/registries.conf.d/polycast.conf'
  const text = machine.file(file)
  const registries = ['docker.io', 'ghcr.io']
  const { files } = await machine.setUp({ runtime: 'podman', isUndo: true })
  assert.deepEqual(
    files.map(({ path }) => path),
    ['/etc/polycast/engines/podman.json'],
  )
  assert.equal(machine.file(file), text)
  assert.deepEqual(await asked(machine, registries), { 'docker.io': 'first', 'ghcr.io': 'first' })
  await machine.setUp({ runtime: 'crio', isUndo: true })
  assert.deepEqual(machine.tree(), before)
})

test('an engine that was removed is set back with the others', async (context) => {
  const machine = SampleMachine.with(context, { podman: 'podman version 5.4.2', k3s: 'k3s version v1.34.1+k3s1' }, {})
  const before = machine.tree()
  await machine.setUp()
  const program = join(machine.root, 'usr/bin/k3s')
  renameSync(program, `${program}.gone`)
  await machine.setUp({ isUndo: true })
  renameSync(`${program}.gone`, program)
  assert.deepEqual(machine.tree(), before)
})

const K3S = { k3s: 'k3s version v1.34.1+k3s1' }
const REGISTRIES = '/etc/rancher/k3s/registries.yaml'

test('k3s: a registry keeps the mirrors and TLS settings of "*", and the URL of an endpoint is no registry', async (context) => {
  const own = 'mirrors:\n  "*":\n    endpoint: ["https://cache.example.com"]\n  quay.io:\n'
  const login = 'configs:\n  "https://index.docker.io/v2":\n    auth: {username: a, password: b}\n'
  for (const text of [own + login, 'configs:\n  "*":\n    tls: {insecure_skip_verify: true}\n']) {
    const machine = SampleMachine.with(context, K3S, { [REGISTRIES]: text })
    const named = await machine.setUp({ registries: ['ghcr.io'] })
    assert.equal(machine.file(REGISTRIES), text)
    assert.match(named.engines[0]?.notes.join() ?? '', /^ghcr\.io is not set up/)
    await machine.setUp()
    assert.equal(machine.file(REGISTRIES).match(/127\.0\.0\.1:5001/g)?.length, 1, 'only "*" gets the mirror')
    assert.deepEqual(await asked(machine, ['ghcr.io', 'quay.io']), { 'ghcr.io': 'first', 'quay.io': 'first' })
  }
})

test('k3s: options that give the entries a side effect are named', async (context) => {
  const notesWith = async (files: Files): Promise<string> =>
    (await SampleMachine.with(context, K3S, files).setUp({ isDryRun: true })).engines[0]?.notes.join('\n') ?? ''
  const [config, unit] = ['/etc/rancher/k3s/config.yaml', '/etc/systemd/system/k3s-agent.service']
  assert.equal(await notesWith({ [config]: '# embedded-registry: true\ndisable-default-registry-endpoint: false\n' }), '')
  assert.match(await notesWith({ [`${config}.d/10.yaml`]: 'embedded-registry: true\n' }), /10\.yaml sets embedded-registry: .*port 5001/)
  assert.match(
    await notesWith({ [unit]: "ExecStart=/usr/local/bin/k3s \\\n  agent \\\n  '--disable-default-registry-endpoint' \\\n" }),
    /pulls fail while the agent is stopped/,
  )
})
