/** The container image under podman, by itself and in the pods of the chart. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { after, test, type TestContext } from 'node:test'
import type { MemberList } from '#src/agent/api/http/schemas/schemas-gossip.js'
import type { DeliveryInfo } from '#src/agent/deliveries/orders/delivery-info.js'
import { putFile } from '../../tools/packaging/file-tree.ts'
import { Cluster, until } from '../testing/cluster.ts'
import { EngineHost } from '../testing/engine-host.ts'
import { BuiltPackages } from '../install/testing/built-packages.ts'
import { NODE_ROOT, PODMAN_RUN, Pods, render, WITH_HELM, type Manifest } from '../install/testing/pods.ts'
import { Sender, succeed } from '../install/testing/sender.ts'
import { NEXT_VERSION, VERSION } from '../install/testing/versions.ts'

const built = new BuiltPackages()
after(() => built.remove())

test('a machine with podman and both versions of the image', async (t) => {
  const host = await EngineHost.open(t, 'podman', 'runc', 'curl', 'mmdebstrap')
  if (host === undefined) return
  for (const version of [VERSION, NEXT_VERSION]) await succeed(host.run('podman', 'load', '-i', await built.image(version)))
  await t.test('the pods of the chart form a cluster, set up the engine and set it back, and replace lost members', WITH_HELM, () =>
    runPods(host),
  )
  await t.test('the image, read-only and for a user other than root', (step) => runAndRemoveImage(step, host))
})

async function runAndRemoveImage(t: TestContext, host: EngineHost): Promise<void> {
  const cluster = await Cluster.open(t)
  // The container runs as another user, whom an unsecured agent admits only with this option.
  const source = await cluster.start('s', { flags: ['--insecure'], launcher: ['nsenter', `--net=${host.at('/proc/1/ns/net')}`] })
  const flags = [
    '--name=m',
    '--network=host',
    '--read-only',
    '--read-only-tmpfs=false',
    '--cap-drop=ALL',
    '--user=1234',
    '-v=data:/var/lib/polycast',
  ]
  const agent = [
    'agent',
    '--name=m',
    `--join=${source.gossip}`,
    '--drain-timeout=10m',
    '--event-handler=user=cat > /var/lib/polycast/heard',
  ]
  const start = (version: string) => host.start('m', 'ready name=', 'env', ...PODMAN_RUN, ...flags, `polycast:${version}`, ...agent)
  await start(VERSION)
  const volume = (await succeed(host.run('podman', 'volume', 'inspect', '--format={{.Mountpoint}}', 'data'))).trim()
  const sender = new Sender(cluster, source, 'm', host.at(`${volume}/files`))
  await sender.sees(VERSION)
  await sender.deliver('first')
  await succeed(source.cli('event', 'hello', 'there'))
  await until('a handler ran in its shell', async () => (await host.run('cat', `${volume}/heard`)).stdout === 'there\n')

  const finish = await sender.beginSlowly('second')
  const stopped = host.stop('m')
  await until('the old agent waits', () => host.said('m').includes('waiting for transfers'))
  await finish()
  await stopped
  await start(NEXT_VERSION)
  await sender.sees(NEXT_VERSION)

  await host.stop('m')
  await succeed(host.run('podman', 'rmi', '--all'))
  await sender.assertKept('first')
}

async function runPods(host: EngineHost): Promise<void> {
  const pods = await Pods.open(host)
  const inSeed = (...args: string[]): Promise<string> =>
    succeed(host.run('podman', '--runtime=runc', 'exec', 'polycast-seeds-0', 'polycast', ...args))
  const askSeed = <T>(route: string): Promise<T> => pods.ask('polycast-seeds-0', 7848, route)
  const members = async () => (await askSeed<MemberList>('/v1/members')).members
  const areAlive = (count: number) =>
    until(`${count} pods are alive`, async () => (await members()).filter(({ status }) => status === 'alive').length >= count)
  const engine = host.at(`${NODE_ROOT}/etc/docker/daemon.json`)
  await putFile(engine, '{}\n')
  await putFile(host.at(`${NODE_ROOT}/etc/ssl/certs/ca-certificates.crt`), '# of the node\n')
  await putFile(host.at(`${NODE_ROOT}/etc/polycast/engines/other/ca.crt`), '# of an engine\n')
  const settings = ['agents.destRoots=["/srv/app"]', 'ports={"gossip":7846,"swarm":7847,"http":7848}']
  const installed = await render(...settings, 'insecure=true')
  await pods.start('polycast-seeds-0', installed)
  assert.equal(await pods.isReady('polycast-seeds-0'), false)
  await pods.start('node', installed)
  assert.match(readFileSync(engine, 'utf8'), /127\.0\.0\.1:501/)
  await areAlive(2)
  for (const pod of ['polycast-seeds-0', 'node']) await until(`${pod} is ready`, () => pods.isReady(pod))
  const copies = 'test -x /bin/chroot && cat /etc/ssl/certs/ca-certificates.crt /etc/polycast/engines/other/ca.crt'
  assert.equal(await succeed(host.run('podman', '--runtime=runc', 'exec', 'node', 'sh', '-c', copies)), '# of the node\n# of an engine\n')
  await inSeed('send', '/bin/busybox', '--to', 'name=node')

  await inSeed('rate', '--upload', '16KiB')
  const id = (await inSeed('send', '/usr/lib/polycast/koffi.node', '--to', 'name=node', '--detach')).trim()
  await until('the first bytes arrive', async () =>
    (await askSeed<DeliveryInfo>(`/v1/deliveries/${id}`)).members.some(({ haveBytes }) => haveBytes > 0),
  )
  const stopped = host.stop('node')
  await until('the old pod waits', () => host.said('node').includes('waiting for transfers'))
  await inSeed('rate', '--upload', '0')
  await inSeed('deliveries', 'follow', id)
  await stopped
  const key = installed.filter(({ kind }) => kind === 'Secret')
  const upgraded = await render(
    ...settings,
    'insecure=true',
    `image.tag="${NEXT_VERSION}"`,
    'engines="undo"',
    'gossipKeySecret="polycast-gossip"',
  )
  await pods.start('node', [...upgraded, ...key])
  await until('the new version is a member', async () => (await members()).some(({ version }) => version === NEXT_VERSION))
  assert.equal(readFileSync(engine, 'utf8'), '{}\n')
  await Promise.all(['node', 'polycast-seeds-0'].map((pod) => host.stop(pod)))

  // There is no API server here, so the test creates the cluster and fills the secrets. older-chart.test.ts has the seeds do that.
  const secured = await render(...settings)
  const volume = '--volume=/root/claims/polycast-seeds-0:/var/lib/polycast'
  const init = ['init', '--name=polycast-seeds-0', '--address=192.0.2.10:7847']
  await succeed(host.run('env', ...PODMAN_RUN, '--network=host', volume, `polycast:${VERSION}`, ...init))
  await pods.start('polycast-seeds-0', secured)
  const secretFor = async (role: string): Promise<Manifest> => {
    const { token } = JSON.parse(await inSeed('token', 'create', '--json', '--role', role, '--group', `${role}s`)) as { token: string }
    return { kind: 'Secret', metadata: { name: `polycast-${role}-token` }, data: { token: btoa(token) } }
  }
  const complete = [await secretFor('node'), await secretFor('seed'), ...secured]
  await putFile(engine, 'no JSON')
  const [, said] = await Promise.all(['polycast-seeds-1', 'node'].map((pod) => pods.start(pod, complete)))
  assert.match(said!, /setup has failed/)
  await areAlive(3)
  // The second seed gets its copies some time after it has joined. Its API would also list the tokens that only the first one has.
  await until('the second seed has both tokens on its disk', () => {
    const records = readFileSync(host.at('/root/claims/polycast-seeds-1/records'), 'latin1').split('"subject":')
    return ['nodes', 'seeds'].every((group) => records.some((one) => one.startsWith('"token/') && one.includes(`\\"${group}\\"`)))
  })

  await Promise.all(['polycast-seeds-0', 'node'].map((pod) => pods.lose(pod)))
  pods.serving = 1
  await Promise.all(['polycast-seeds-0', 'node'].map((pod) => pods.start(pod, complete)))
  await areAlive(3)
  await inSeed('send', '/etc/passwd', '--to', 'all')
  await Promise.all(['node', 'polycast-seeds-0', 'polycast-seeds-1'].map((pod) => host.stop(pod)))
  assert.deepEqual(readdirSync(host.at(`${NODE_ROOT}/srv/app`)).toSorted(), ['busybox', 'koffi.node', 'passwd'])
}
