/**
 * `polycast image setup` with Debian's engines. Each reads the written configuration, asks the mirror first, and falls back to the
 * registry.
 */
import assert from 'node:assert/strict'
import { rm, writeFile } from 'node:fs/promises'
import { test } from 'node:test'
import { variation } from '#src/core/lib/testing/sampling.js'
import { MAIN, until } from '../testing/cluster.ts'
import { EngineHost } from '../testing/engine-host.ts'

const MIRROR = '127.0.0.1:501'
const CONFIGURATION = 'find /etc -printf "%p %m %U:%G %l\\n" | sort; find /etc -type f -exec sha256sum {} + | sort'

test('containerd, docker and podman: set up, pulling by the mirror and without it, and set back to the byte', async (t) => {
  const host = await EngineHost.open(t, 'containerd', 'dockerd', 'docker', 'podman')
  if (host === undefined) return
  const pulls: Readonly<Record<string, (tag: string) => Promise<string | undefined>>> = {
    containerd: (tag) => host.pullByCri(`ghcr.io/example/containerd:${tag}`),
    docker: (tag) => pullBy('docker', `example/docker:${tag}`),
    podman: (tag) => pullBy('podman', `ghcr.io/example/podman:${tag}`),
  }
  const pullBy = async (program: string, reference: string): Promise<string | undefined> => {
    const { code, stderr } = await host.run(program, 'pull', reference)
    return code === 0 ? undefined : stderr
  }
  /** Pulls an image with an engine, and returns the registries that sent its manifest. */
  const pull = async (engine: string, tag: string): Promise<string[]> => {
    assert.equal(await pulls[engine]?.(tag), undefined, `${engine} pulls`)
    const isAsked = (name: string): boolean => host.requests(name).some((request) => request.includes(`example/${engine}/manifests/${tag}`))
    await until('a registry says that it was asked', () => isAsked('mirror') || isAsked('registry'))
    return ['mirror', 'registry'].filter(isAsked)
  }
  for (const tag of ['before', 'with', 'without']) {
    // podman asks a mirror with the registry in the path.
    for (const engine of Object.keys(pulls)) await host.addImage(tag, `example/${engine}`, `ghcr.io/example/${engine}`)
  }
  // Where there is no containerd yet, docker starts one of its own, which is not the one to set up.
  await host.start('docker', 'API listen on', 'dockerd', '--iptables=false', '--ip6tables=false', '--bridge=none')
  await host.startContainerd()
  for (const engine of Object.keys(pulls)) assert.deepEqual(await pull(engine, 'before'), ['registry'], engine)
  const configuration = (await host.run('sh', '-c', CONFIGURATION)).stdout

  const setup = await host.image('setup', '--json')
  assert.equal(setup.code, 0, setup.stderr)
  await host.startRegistry('mirror', MIRROR)
  const { engines } = JSON.parse(setup.stdout) as { engines: { name: string; action?: { command: string } }[] }
  const commands = Object.fromEntries(engines.map(({ name, action }) => [name, action?.command]))
  assert.deepEqual(Object.keys(commands), ['containerd', 'docker', 'podman'])
  assert.match((await host.image('check')).stdout, /containerd was started/)
  assert.equal((await host.run('sh', '-c', commands['docker'] ?? 'false')).code, 0)
  await host.stop('containerd')
  await host.startContainerd()
  for (const engine of Object.keys(pulls)) assert.deepEqual(await pull(engine, 'with'), ['mirror'], engine)
  const check = await host.image('check')
  assert.doesNotMatch(check.stdout, /was started|not loaded|does not ask|have changed/)
  assert.match(check.stdout, /no agent confirms/, 'a registry stands in for the agent')
  assert.deepEqual([check.code, check.stderr], [3, ''], check.stdout)

  await host.stop('mirror')
  const data = ['--data', '/root/secured']
  assert.equal((await host.run(process.execPath, MAIN, 'init', ...data)).code, 0)
  await host.start('agent', 'ready ', process.execPath, MAIN, 'agent', ...data)
  await rm(host.at('/root/secured/api-token'))
  const denied = await host.image('check')
  assert.deepEqual([denied.code, /What to do: (.*)/.exec(denied.stdout)?.[1]], [3, 'run this command with sudo.'], denied.stdout)
  await host.stop('agent')

  for (const engine of Object.keys(pulls)) assert.deepEqual(await pull(engine, 'without'), ['registry'], engine)
  const silent = await host.image('check')
  assert.equal(silent.code, 3)
  assert.match(silent.stdout, /connection refused/)

  assert.equal((await host.image('setup', '--undo')).code, 0)
  assert.equal((await host.run('sh', '-c', CONFIGURATION)).stdout, configuration)
})

/** Configurations of containerd whose table for registries is somewhere else, or has something else in it. */
const FORMS: Readonly<Record<string, string>> = {
  'no file': '',
  'a file of version 1': '[plugins.cri]\n  max_container_log_line_size = 4096\n',
  'mirrors in the way of containerd 1.4':
    'version = 2\n[plugins."io.containerd.grpc.v1.cri".registry.mirrors."ghcr.io"]\n  endpoint = ["https://ghcr.io"]\n',
  'an imported file with the plugin': 'version = 2\nimports = ["/etc/containerd/more.toml"]\n',
}

test(variation('containerd asks the mirror after setup, whatever form its configuration has'), async (t) => {
  const host = await EngineHost.open(t, 'containerd')
  if (host === undefined) return
  await writeFile(host.at('/etc/containerd/more.toml'), 'version = 2\n[plugins."io.containerd.grpc.v1.cri"]\n  enable_selinux = false\n')
  for (const [at, [form, text]] of Object.entries(FORMS).entries()) {
    const config = host.at('/etc/containerd/config.toml')
    await (text === '' ? rm(config) : writeFile(config, text))
    await host.addImage(`form-${at}`, 'example/app')
    assert.equal((await host.image('setup', '--runtime', 'containerd')).code, 0, form)
    await host.startRegistry('mirror', MIRROR)
    await host.startContainerd()
    assert.equal(await host.pullByCri(`ghcr.io/example/app:form-${at}`), undefined, form)
    await until(`the mirror is asked: ${form}`, () => host.requests('mirror').some((request) => request.includes(`/form-${at}`)))
    await host.stop('containerd')
    await host.stop('mirror')
    assert.equal((await host.image('setup', '--undo')).code, 0, form)
  }
})
