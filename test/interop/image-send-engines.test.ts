/** `polycast image send` between two agents on a machine with Debian's engines and no registry. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MAIN, until } from '../testing/cluster.ts'
import { EngineHost } from '../testing/engine-host.ts'

// The machine has a network of its own, so its addresses can be fixed.
const SENDER_API = '127.0.0.2:7948'
const REGISTRY = 'images.example.test'
const BUILT = 'podman --root /var/lib/builder --runroot /run/builder'

test('engines get an image that is in no registry, under its id', async (t) => {
  const host = await EngineHost.open(t, 'containerd', 'ctr', 'dockerd', 'docker', 'podman')
  if (host === undefined) return
  const sh = async (script: string): Promise<string> => {
    const { code, stdout, stderr } = await host.run('sh', '-ec', `cd /root; ${script}`)
    assert.equal(code, 0, `${script}: ${stdout}${stderr}`)
    return stdout.trim()
  }
  const polycast = `'${process.execPath}' '${MAIN}'`
  const send = `${polycast} image send --api ${SENDER_API} --to name=receiver`
  /** Builds an image in a store that the receiver's podman does not see, and returns its id. */
  const build = async (name: string): Promise<string> => {
    await sh(`mkdir -p app; echo ${name} > app/file; printf 'FROM scratch\\nCOPY file /\\nHEALTHCHECK CMD /file\\n' > app/Containerfile`)
    return `sha256:${await sh(`${BUILT} build --quiet --format docker --tag ${name} app`)}`
  }
  const idIn: Readonly<Record<string, (name: string) => Promise<string>>> = {
    docker: (name) => sh(`docker image inspect -f '{{.Id}}' ${name}`),
    podman: (name) => sh(`podman image inspect -f 'sha256:{{.Id}}' ${name}`),
    async containerd(name) {
      const digest = await sh(`ctr -n k8s.io images ls name==${name} | awk 'NR == 2 { print $3 }'`)
      return (JSON.parse(await sh(`ctr -n k8s.io content get ${digest}`)) as { config: { digest: string } }).config.digest
    },
  }
  const startAgent = (name: string, ...flags: readonly string[]): Promise<void> =>
    host.start(name, 'ready name=', process.execPath, MAIN, 'agent', '--name', name, '--data', `/var/lib/${name}`, ...flags)

  await host.stop('registry')
  await Promise.all([
    startAgent('receiver', '--bind', '127.0.0.1', '--seed'),
    startAgent('sender', '--bind', '127.0.0.2', '--join', '127.0.0.1', '--mirror', 'off'),
  ])
  await sh(`mkdir /var/lib/kubelet; ${polycast} image setup --registry ${REGISTRY} --registry docker.io`)
  await host.startContainerd()
  await host.start('docker', 'API listen on', 'dockerd', '--iptables=false', '--ip6tables=false', '--bridge=none')
  await until('the sender knows the receiver', async () => (await sh(`${polycast} members --api ${SENDER_API}`)).includes('receiver'))

  await t.test('with --load, the image is in each engine as soon as the delivery ends', async () => {
    const name = 'unmirrored.example.test/app:1'
    const id = await build(name)
    // The image passes from engine to engine, so each is also a source.
    await sh(`${BUILT} save -q ${name} | ${send} - --load`)
    assert.equal(await idIn['docker']!(name), id)
    for (const [from, engine] of Object.entries({ docker: 'containerd', containerd: 'podman' })) {
      await sh(`${send} ${name} --from ${from} --engine ${engine}`)
      assert.equal(await idIn[engine]!(name), id, engine)
    }
  })

  await t.test('when podman has an older build under localhost/, which it prefers, the send fails', async () => {
    const sendShop = (name: string): Promise<string> =>
      sh(`${BUILT} save -q shop:2 | ${send} - --as ${name} --engine podman 2>&1 || echo exit code $?`)
    const id = await build('shop:2')
    await sh('podman tag unmirrored.example.test/app:1 localhost/shop:2')
    assert.match(await sendShop('shop:2'), /podman takes its short name for another image, localhost\/shop:2\..*exit code 3/s)
    assert.notEqual(await idIn['podman']!('shop:2'), id)
    await sendShop('localhost/shop:2')
    assert.equal(await idIn['podman']!('shop:2'), id)
    assert.doesNotMatch(await sendShop('shop:2'), /short name|exit code/)
  })

  await t.test('after the sender has gone, engines still pull the image by name from the mirror', async () => {
    // Docker's own image store asks mirrors only for Docker Hub.
    const [name, atHub] = [`${REGISTRY}/team/app:2`, 'docker.io/team/app:2']
    const id = await build(name)
    await sh(`${BUILT} tag ${name} ${atHub}; ${BUILT} save -q -o app.tar ${name} ${atHub}; ${send} app.tar`)
    await host.stop('sender')
    await sh(`podman pull -q ${name}; docker pull -q ${atHub}`)
    assert.equal(await host.pullByCri(name), undefined)
    assert.deepEqual([await idIn['podman']!(name), await idIn['containerd']!(name), await idIn['docker']!(atHub)], [id, id, id])
    assert.match(await sh(`podman image inspect -f '{{.HealthCheck}}' ${name}`), /\/file/)
  })

  await t.test('an engine that does not run fails the delivery, and the receipt says why', async () => {
    await host.stop('containerd')
    const { code, stdout, stderr } = await host.image('send', '/root/app.tar', '--to', 'name=receiver', '--engine', 'containerd')
    assert.match(stdout + stderr, /The engine containerd cannot be used: it does not answer at/)
    assert.equal(code, 3)
  })
})
