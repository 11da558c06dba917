/**
 * Real engines pull before and after `polycast image setup`, with a real agent. Each pull has to end alike: the same digest, from the same
 * hosts, with the same verdict of the policy. The same machine then tries `polycast image check` and the mirror's port.
 */
import assert from 'node:assert/strict'
import { appendFile, copyFile, mkdir, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { MAIN, until } from '../testing/cluster.ts'
import { EngineHost } from '../testing/engine-host.ts'
import {
  CERTIFICATES,
  COMMON_FILES,
  OLD_REGISTRIES_CONF,
  OLD_SAMPLES,
  SAMPLES,
  type Sample,
  type SampleEngine,
} from './testing/engine-samples.ts'

/** An address on the machine's own loopback device. Engines trust 127.0.0.0/8 without a certificate. */
const ADDRESS = '192.0.2.1'
const REGISTRIES = fileURLToPath(new URL('testing/sample-registries.js', import.meta.url))
const REGISTRIES_CONF = '/etc/containers/registries.conf'
const CTR = 'ctr -n k8s.io images'
const FORMAT = `--digests --format '{{.Repository}}:{{.Tag}} {{.Digest}}'`
const LIST = { containerd: `${CTR} ls`, podman: `podman images ${FORMAT}`, docker: `docker images ${FORMAT}` }
const REMOVE_ALL = `${CTR} ls -q | xargs -r ${CTR} rm --sync; podman rmi -af; docker images -q | xargs -r docker rmi -f`

interface Outcome {
  readonly code: number | null
  readonly verdict: 'accepted' | 'blocked' | 'rejected' | 'failed'
  readonly digest: string | undefined
  /** The hosts that were asked for the image, in the order of their first request. */
  readonly asked: readonly string[]
}

const registryOf = ({ name }: Sample): string => name.slice(0, name.indexOf('/'))

test('real engines with a real agent', async (t) => {
  const host = await EngineHost.open(t, 'containerd', 'ctr', 'dockerd', 'docker', 'podman', 'gpg', 'setpriv')
  if (host === undefined) return
  await configure(host)
  await Promise.all([
    host.start('registries', 'listening', process.execPath, REGISTRIES, ADDRESS, CERTIFICATES),
    host.start('agent', 'ready name=', process.execPath, MAIN, 'agent', '--name', 'n1', '--data', '/var/lib/polycast'),
    host
      .startContainerd()
      .then(() => host.start('docker', 'API listen on', 'dockerd', '--iptables=false', '--ip6tables=false', '--bridge=none')),
  ])

  await t.test('each sample configuration pulls alike before and after setup', () => compare(host, SAMPLES))

  await t.test('check proves the pull of a stored image, and moves no tag', async () => {
    const image = 'docker.io/example/mine:1'
    await must(host, `docker tag example/hub-docker:1 ${image}`)
    const id = await must(host, `docker images -q example/mine:1`)
    for (const [engine, reference, expected] of [
      ['docker', image, /docker pulled it through the mirror/],
      ['containerd', 'plain.test/plain-containerd:1', /containerd pulled it through the mirror[^]*had the layers/],
      ['podman', 'company.test:444/company-podman:1', /podman pulled it through the mirror[^]*had the layers/],
    ] as const) {
      const { code, stdout, stderr } = await host.image('check', '--runtime', engine, reference)
      assert.match(stdout + stderr, expected)
      assert.equal(code, 0, stdout)
    }
    assert.equal(await must(host, `docker images -q example/mine:1`), id)
    const past = await host.image('check', '--runtime', 'podman', 'signing.test/signed-podman:2')
    assert.match(past.stdout, /setup has left it out[^]*not through the mirror/)
    assert.equal(past.code, 3)
  })

  await t.test('check fails if only the engine trusts the registry, and gets the image there', async () => {
    const folder = '/etc/containers/certs.d/untrusted.test:444'
    await must(host, `mkdir ${folder}; cp ${CERTIFICATES}/company.pem ${folder}/ca.crt`)
    const { code, stdout } = await host.image('check', '--runtime', 'podman', 'untrusted.test:444/late:1')
    assert.match(stdout, /settings have changed since setup[^]*pulled it, but not through the mirror: the mirror did not give the manifest/)
    assert.equal(code, 3)
  })

  await t.test('a registries.conf of the first format pulls alike too', async () => {
    assert.equal((await host.image('setup', '--undo')).code, 0)
    await writeFile(host.at(REGISTRIES_CONF), OLD_REGISTRIES_CONF)
    await compare(host, OLD_SAMPLES)
  })

  await t.test("an ordinary user cannot take the stopped agent's port, and check and setup notice root's program there", async () => {
    await host.stop('agent')
    const listen = `require('node:http').createServer((_, response) => response.end('{}')).listen(501, '127.0.0.1', () => console.log('there'))`
    const asNobody = ['--reuid=nobody', '--regid=nogroup', '--clear-groups', process.execPath, '-e', listen]
    assert.match((await host.run('setpriv', ...asNobody)).stderr, /listen EACCES/)
    await host.start('other', 'there', process.execPath, '-e', listen)
    const check = await host.image('check')
    assert.match(check.stdout, /no agent confirms/)
    assert.equal(check.code, 3)
    assert.match((await host.image('setup')).stderr, /Another program listens at 127\.0\.0\.1:501/)
  })
})

async function compare(host: EngineHost, samples: readonly Sample[]): Promise<void> {
  const before = await pullAll(host, samples)
  await must(host, REMOVE_ALL)
  const flags = [...new Set(samples.map(registryOf))].flatMap((registry) => ['--registry', registry])
  // The first setup is for all registries that an engine knows, and the second names the others to podman.
  for (const args of [[], ['--runtime', 'podman', ...flags]]) {
    const { code, stderr } = await host.image('setup', ...args)
    assert.equal(code, 0, stderr)
  }
  await must(host, 'kill -HUP $(cat /run/docker.test-pid)')
  await until('docker has reloaded', async () => (await must(host, 'docker info')).includes('127.0.0.1:501'))
  const after = await pullAll(host, samples)
  for (const [key, outcome] of Object.entries(before.outcomes)) assert.deepEqual({ key, ...after.outcomes[key] }, { key, ...outcome })
  const expected = samples.flatMap(({ title, engines, from }) => engines.map((engine) => [`${engine}: ${title}`, from]))
  assert.deepEqual(before.origins, Object.fromEntries(expected))
  const mirrored = samples.flatMap(({ title, engines, isMirrored }) => (isMirrored ? engines.map((engine) => `${engine}: ${title}`) : []))
  const missed = mirrored.filter((key) => !after.mirrored.includes(key))
  assert.deepEqual(missed, [], host.said('agent'))
}

/** Pulls each sample with each of its engines. `origins` are the hosts that gave blobs; in `mirrored` only the agent fetched them. */
async function pullAll(
  host: EngineHost,
  samples: readonly Sample[],
): Promise<{ outcomes: Record<string, Outcome>; origins: Record<string, string | undefined>; mirrored: string[] }> {
  const start = host.said('registries').length
  // The samples take turns. All pulls at once could keep the registries from accepting the mirror's connection within its 2 s.
  const pulls = await Array.fromAsync(samples, ({ title, name, engines }) =>
    Promise.all(
      engines.map(async (engine) => ({
        key: `${engine}: ${title}`,
        engine,
        repository: `${name.slice(name.lastIndexOf('/') + 1)}-${engine}`,
        ...(await pull(host, engine, `${name}-${engine}:1`)),
      })),
    ),
  )
  const lists: Record<string, string[]> = {}
  for (const [engine, command] of Object.entries(LIST)) lists[engine] = (await must(host, command)).split('\n')
  const requests = host
    .said('registries')
    .slice(start)
    .split('\n')
    .map((line) => line.split(' '))
  const result: Awaited<ReturnType<typeof pullAll>> = { outcomes: {}, origins: {}, mirrored: [] }
  for (const { key, engine, repository, code, said } of pulls.flat()) {
    const own = requests.filter(([, target]) => target?.includes(`/${repository}/`))
    const blobs = own.filter(([, target, status]) => target?.includes('/blobs/') && status === '200')
    const digest = /sha256:\w+/.exec(lists[engine]?.find((line) => line.includes(`/${repository}:1 `)) ?? '')?.[0]
    const refusal = /is blocked/.test(said) ? 'blocked' : /image rejected/.test(said) ? 'rejected' : 'failed'
    result.outcomes[key] = { code, verdict: code === 0 ? 'accepted' : refusal, digest, asked: [...new Set(own.map(([name = '']) => name))] }
    result.origins[key] = code === 0 && digest !== undefined ? blobs[0]?.[0] : undefined
    if (blobs.length > 0 && blobs.every(([, , , client]) => client?.startsWith('polycast'))) result.mirrored.push(key)
  }
  return result
}

async function pull(host: EngineHost, engine: SampleEngine, reference: string): Promise<{ code: number | null; said: string }> {
  if (engine === 'containerd') {
    const failure = await host.pullByCri(reference)
    return { code: failure === undefined ? 0 : 1, said: failure ?? '' }
  }
  const { code, stderr } = await host.run(engine, 'pull', reference)
  return { code, said: stderr }
}

/** Gives the machine the names and certificates of the registries, and the engines the settings of all samples. */
async function configure(host: EngineHost): Promise<void> {
  const named = JSON.stringify([SAMPLES, COMMON_FILES]).match(/[a-z-]+\.test\b/g) ?? []
  const names = [...new Set(named)]
  await appendFile(host.at('/etc/hosts'), names.map((name) => `${ADDRESS} ${name}\n`).join(''))
  await must(
    host,
    `ip address add ${ADDRESS}/32 dev lo; mkdir ${CERTIFICATES}; cd ${CERTIFICATES}
    for name in public company client; do
      openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=$name -keyout $name.key -out $name.pem \\
        -addext subjectAltName=${names.map((name) => `DNS:${name}`).join()}
    done
    gpg --batch --passphrase '' --quick-gen-key release@example.com rsa2048 sign; gpg --export > release.gpg
    cat public.pem >> /etc/ssl/certs/ca-certificates.crt`,
  )
  const place = async (file: string): Promise<string> => {
    await mkdir(path.dirname(host.at(file)), { recursive: true })
    return host.at(file)
  }
  for (const [file, text] of Object.entries({ ...COMMON_FILES, [REGISTRIES_CONF]: '' })) await writeFile(await place(file), text)
  for (const sample of SAMPLES) {
    const { hosts, table, certificates = {} } = sample
    const registry = registryOf(sample)
    if (hosts !== undefined) await writeFile(await place(`/etc/containerd/certs.d/${registry}/hosts.toml`), hosts)
    if (table !== undefined) await appendFile(host.at(REGISTRIES_CONF), `[[registry]]\nprefix = "${registry}"\n${table}`)
    for (const [name, original] of Object.entries(certificates))
      await copyFile(host.at(`${CERTIFICATES}/${original}`), await place(`/etc/containers/certs.d/${registry}/${name}`))
  }
  // Podman creates its store at its first command, which several must not do at once.
  await must(host, 'podman images')
}

/** Runs a script that has to succeed, and returns its output. */
async function must(host: EngineHost, script: string): Promise<string> {
  const { code, stdout, stderr } = await host.run('sh', '-ec', script)
  assert.equal(code, 0, `${script}: ${stderr}`)
  return stdout
}
