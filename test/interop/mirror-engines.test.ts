/** Debian's container engines pull through an agent. All get the registry's images, and the registry sends each blob once. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { appendFile, mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import type { ImageList } from '#src/agent/images/distribution/image-schemas.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { KIB, MIB, sampleBytes, sha256, until } from '../testing/cluster.ts'
import type { Login } from '../testing/engine-host.ts'
import { ARCHITECTURE, ImageLayout, OCI, type Descriptor } from './testing/image-layout.ts'
import { pullLayerKinds } from './testing/layer-kinds.ts'
import { API, MIRROR, MirroredHost, REGISTRY } from './testing/mirrored-host.ts'

const APP = `${REGISTRY}/team/app`
const CTR = 'ctr -n k8s.io'
const PODMAN_RUN = 'podman --runtime runc --cgroup-manager cgroupfs run --ulimit nofile=4096:4096 --ulimit nproc=4096:4096'

const ALICE: Login = { user: 'alice', password: 'correct-horse-battery' }
/** The hash of her password, as htpasswd -B writes it. */
const BCRYPT = '$2y$05$abcdefghijklmnopqrstuuSnF5tLPqPFqc0z9CY0HcSLFbSRlL67u'

/**
 * The most that the agent holds back of a layer that pauses: an unfinished chunk, and an unfinished piece of 1 MiB. Pieces begin where the
 * bytes ended when the engine asked, which can be at any offset.
 */
const HELD_BACK_BYTES = 64 * KIB + MIB

const SLOW_REGISTRY = '127.0.0.1:5002'
/** A server in front of the registry. Its first answer with the layer of the repository `team/atN` only trickles after N percent. */
const SLOW = `
const seen = new Set()
require('node:http').createServer(({ url, method, headers }, response) => {
  require('node:http').request({ host: '127.0.0.1', port: 5000, path: url, method, headers }, async (answer) => {
    response.writeHead(answer.statusCode, answer.headers)
    const [blob, percent] = [url.split('?')[0], url.split('/')[3]?.slice(2)]
    if (seen.has(blob)) console.log('again at' + percent, headers.range)
    if (seen.has(blob) || method !== 'GET' || Number(answer.headers['content-length']) < 1e6) return answer.pipe(response)
    seen.add(blob)
    const bytes = Buffer.concat(await answer.toArray())
    let at = Math.floor((bytes.length * percent) / 100)
    response.write(bytes.subarray(0, at))
    const trickle = setInterval(() => response.write(bytes.subarray(at, ++at)), 100)
    response.on('close', () => clearInterval(trickle))
  }).end()
}).listen(5002, '127.0.0.1', () => console.log('listens'))`

/** Pushes an image with a file, and a program that needs nothing but itself. Returns its digest, its id and the sums of its two files. */
async function pushProgram(machine: MirroredHost, layout: ImageLayout, name: string, file: Buffer): Promise<string[]> {
  await writeFile(machine.host.at('/root/file'), file)
  await machine.run('sh', '-ec', 'cd /root; cp -L /sbin/ldconfig program; tar -cf layer.tar file program')
  const tar = await readFile(machine.host.at('/root/layer.tar'))
  const { digest, id } = await layout.pushImage(name, tar, { format: 'gzip', bytes: gzipSync(tar, { level: 0 }) })
  return [...hashesIn(`${digest} ${id}`), sha256(file), sha256(await readFile(machine.host.at('/root/program')))]
}

/** A script that prints the program's version. On a busy machine ctr may end before it has copied that, so it tries again. */
function runByCtr(image: string, container: string): string {
  const run = `${CTR} run --rm --net-host ${image} ${container} /program --version`
  return `for try in 1 2 3 4 5; do said=$(${run}); [ -z "$said" ] || break; done; echo "$said"`
}

function hashesIn(text: string): string[] {
  return text.match(/[0-9a-f]{64}/g) ?? []
}

/** Has each engine pull `:TAG` or `@DIGEST`. Each must then have the expected digest, id and files, and run the program. */
async function pullEverywhere(machine: MirroredHost, version: string, expected: readonly string[]): Promise<void> {
  const [image, atHub] = [`${APP}${version}`, `team/app${version}`]
  assert.equal(await machine.host.pullByCri(image), undefined)
  const scripts = {
    containerd: `${CTR} images ls name==${image} | grep -o ' sha256:[0-9a-f]*'
      ${CTR} images ls -q target.digest==sha256:${expected[0]} | grep ^sha256:
      mkdir /root/mounted; ${CTR} images mount ${image} /root/mounted > /dev/null; (cd /root/mounted; sha256sum file program)
      ${CTR} images unmount --rm /root/mounted > /dev/null; rmdir /root/mounted
      ${runByCtr(image, 'c1')}`,
    docker: `docker pull -q ${atHub} > /dev/null; docker image inspect -f '{{index .RepoDigests 0}} {{.Id}}' ${atHub}
      said=$(docker run --name c1 --network none ${atHub} /program --version)
      for name in file program; do docker cp c1:/$name - | tar -xO | sha256sum; done; docker rm c1; echo "$said"`,
    podman: `podman pull -q ${image} > /dev/null; podman image inspect -f '{{.Digest}} {{.Id}}' ${image}
      (cd $(podman image mount ${image}); sha256sum file program); podman image unmount ${image} > /dev/null
      ${PODMAN_RUN} --rm --network none ${image} /program --version`,
  }
  const checks = Object.entries(scripts).map(async ([engine, script]) => {
    const said = await machine.run('sh', '-ec', script)
    assert.deepEqual(hashesIn(said), expected, `${engine}: ${said}`)
    assert.match(said, /^ldconfig/m, engine)
  })
  await Promise.all(checks)
}

/** Removes all images from the engines, so that the next pull fetches every blob. */
async function removeImages(machine: MirroredHost): Promise<void> {
  const scripts = [`${CTR} images ls -q | xargs -r ${CTR} images rm --sync`, 'docker image prune -af', 'podman rmi -af']
  await Promise.all(scripts.map((script) => machine.run('sh', '-ec', script)))
}

test('containerd, docker and podman with an agent', async (t) => {
  const machine = await MirroredHost.open(t, ['containerd', 'dockerd', 'docker', 'podman', 'runc', 'skopeo'])
  if (machine === undefined) return
  const { host } = machine
  const layout = await ImageLayout.create(machine)
  const push = (tag: string, seed: string): Promise<string[]> => pushProgram(machine, layout, `team/app:${tag}`, sampleBytes(seed, 100_000))
  const direct = (): number => host.requests('registry').length
  let latest = await push('latest', 'one')

  await t.test('by tag and by digest each gets the image that was pushed, and runs it', async () => {
    await pullEverywhere(machine, ':latest', latest)
    assert.equal(machine.blobs().length, 2, 'config and layer left the registry once each')
    const { images } = JSON.parse((await host.image('ls', '--json')).stdout) as ImageList
    assert.deepEqual(
      images.map(({ name, digest, platforms, from }) => [name, digest, platforms, from.registry > 0, from.disk]),
      [[`${APP}:latest`, `sha256:${latest[0]}`, [`linux/${ARCHITECTURE}`], true, 0]],
      'each byte counts once, by the way that first brought it',
    )
    const other = await push('other', 'two')
    await pullEverywhere(machine, `@sha256:${other[0]}`, other)
    assert.deepEqual([machine.blobs().length, direct()], [4, 0])
  })

  await t.test('the very next pull after a push has the new image', async () => {
    latest = await push('latest', 'three')
    await pullEverywhere(machine, ':latest', latest)
  })

  await t.test(variation('layers by docker, podman, gzip, --rsyncable, zstd, plain tar, eStargz, and an empty one'), async (part) => {
    if (!['ctr-remote', 'zstd'].every((name) => existsSync(`/usr/bin/${name}`)))
      return part.skip('NOT TESTED: ctr-remote or zstd missing; its tier installs them on Debian as root')
    await pullLayerKinds(machine, layout)
  })

  await t.test(variation('with the registry stopped, each gets the last image of the tag, and the agent warns'), async () => {
    await host.stop('upstream')
    await removeImages(machine)
    await pullEverywhere(machine, ':latest', latest)
    assert.match(host.said('agent'), /its last answer is given/)
    assert.equal(direct(), 0)
  })

  await t.test(variation('with the agent stopped, each gets the same image straight from the registry'), async () => {
    await Promise.all([host.stop('agent'), host.startRegistry('upstream', REGISTRY), removeImages(machine)])
    await pullEverywhere(machine, ':latest', latest)
  })
})

test(variation('an index with attestations, a chart, a model and a signature have their own bytes behind the mirror'), async (t) => {
  const machine = await MirroredHost.open(t, ['skopeo'], { isTold: true })
  if (machine === undefined) return
  const { host } = machine
  const layout = await ImageLayout.create(machine)
  const artifact = async (config: [string, object], layers: Record<string, Buffer>, more?: object): Promise<Descriptor> =>
    layout.manifest(
      await layout.put(...config),
      await Promise.all(Object.entries(layers).map(([mediaType, bytes]) => layout.put(mediaType, bytes))),
      more,
    )
  const platforms = ['amd64', 'arm64', 'unknown'].map(async (architecture) => {
    const isAttestation = architecture === 'unknown'
    const platform = { os: isAttestation ? architecture : 'linux', architecture }
    const layer = { [isAttestation ? 'application/vnd.in-toto+json' : `${OCI}.layer.v1.tar`]: Buffer.from(`layer of ${architecture}`) }
    return { ...(await artifact([`${OCI}.config.v1+json`, platform], layer)), platform }
  })
  const mediaType = `${OCI}.index.v1+json`
  const image = await layout.put(mediaType, { schemaVersion: 2, mediaType, manifests: await Promise.all(platforms) })
  const [helm, model] = ['application/vnd.cncf.helm', 'application/vnd.cncf.model']
  const kept = {
    image,
    chart: await artifact([`${helm}.config.v1+json`, { name: 'app' }], { [`${helm}.chart.content.v1.tar+gzip`]: gzipSync('a chart') }),
    model: await artifact(
      [`${model}.config.v1+json`, { descriptor: { name: 'app' }, config: { format: 'safetensors' } }],
      { [`${model}.weight.v1.raw`]: sampleBytes('weights', 3 * MIB), [`${model}.weight.config.v1.raw`]: Buffer.from('{"layers":2}') },
      { artifactType: `${model}.manifest.v1+json` },
    ),
    // cosign finds the signature of an image by this tag.
    [`${image.digest.replace(':', '-')}.sig`]: await artifact([`${OCI}.config.v1+json`, {}], {
      'application/vnd.dev.cosign.simplesigning.v1+json': Buffer.from(JSON.stringify({ critical: { image: image.digest } })),
    }),
  }
  for (const [tag, top] of Object.entries(kept)) {
    await layout.push(`team/app:${tag}`, top)
    const places = { direct: REGISTRY, mirrored: `${MIRROR}/${REGISTRY.replace(':', '_')}` }
    const copies = await Promise.all(
      Object.entries(places).map(async ([place, from]) => {
        const folder = `/root/${tag}-${place}`
        await machine.run('skopeo', 'copy', '--all', '--src-tls-verify=false', `docker://${from}/team/app:${tag}`, `dir:${folder}`)
        const names = (await readdir(host.at(folder))).toSorted()
        return new Map(await Promise.all(names.map(async (name) => [name, sha256(await readFile(host.at(`${folder}/${name}`)))] as const)))
      }),
    )
    assert.deepEqual(copies[1], copies[0], tag)
    assert.ok(copies[1]!.size > 3, tag)
    assert.equal(`sha256:${copies[1]!.get('manifest.json')}`, top.digest, tag)
  }
  // An index has no platform for some machines; a chart is for all.
  await until('what was pushed is brought here', () => /chart".*an image is here, as was ordered/.test(host.said('agent')))
})

test('a private image on the node is only for engines that have its secret, which is written nowhere', async (t) => {
  const machine = await MirroredHost.open(t, ['containerd', 'dockerd', 'docker', 'podman'], { user: `${ALICE.user}:${BCRYPT}` })
  if (machine === undefined) return
  const { host } = machine
  await host.addImage('one', 'private/app')
  const name = `${REGISTRY}/private/app:one`
  const encoded = ({ user, password }: Login): string => Buffer.from(`${user}:${password}`).toString('base64')
  /** Whether containerd, docker and podman get the image with a login. */
  const pull = async (login?: Login): Promise<boolean[]> => {
    const auth = login === undefined ? {} : { auth: encoded(login) }
    await mkdir(host.at('/root/.docker'), { recursive: true })
    await writeFile(
      host.at('/root/.docker/config.json'),
      JSON.stringify({ auths: { 'https://index.docker.io/v1/': auth, [REGISTRY]: auth } }),
    )
    const others = [host.run('docker', 'pull', 'private/app:one'), host.run('podman', 'pull', name)]
    return [(await host.pullByCri(name, login)) === undefined, ...(await Promise.all(others)).map(({ code }) => code === 0)]
  }
  assert.equal(await host.pullByCri(name, ALICE), undefined)
  const asked = machine.blobs()
  assert.deepEqual([asked.length, new Set(asked).size], [2, 2])
  await removeImages(machine)

  // The whole image is in the agent's store now.
  assert.deepEqual(await pull(), [false, false, false])
  assert.deepEqual(await pull({ ...ALICE, password: 'wrong' }), [false, false, false])
  for (const request of asked) assert.equal((await machine.ask(`http://${MIRROR}${request.slice(4)}`)).status, 401)
  assert.equal(await host.pullByCri(name, ALICE), undefined)
  assert.equal(machine.blobs().length, 2, 'it came from this disk')
  assert.ok((await machine.metric(/^polycast_mirror_bytes_total.*"disk"/)) > 0)
  assert.deepEqual(await pull(ALICE), [true, true, true])

  const secrets = [ALICE.password, encoded(ALICE)]
  const found = await host.run('grep', '-rlaF', ...secrets.flatMap((secret) => ['-e', secret]), '/var/lib/polycast')
  assert.deepEqual([found.code, found.stdout], [1, ''])
  const said = `${host.said('agent')}${(await machine.ask(`http://${API}/metrics`)).text}`
  for (const secret of secrets) assert.ok(!said.includes(secret))
})

test(
  variation('an agent is killed at 20, 50 and 90 % of three layers: containerd fetches only the rest, and docker finishes too'),
  async (t) => {
    const machine = await MirroredHost.open(t, ['containerd', 'dockerd', 'docker', 'runc', 'skopeo'], { registry: SLOW_REGISTRY })
    if (machine === undefined) return
    const { host } = machine
    const layout = await ImageLayout.create(machine)
    await host.start('slow', 'listens', process.execPath, '-e', SLOW)
    const folder = `/etc/containerd/certs.d/${SLOW_REGISTRY}`
    await mkdir(host.at(folder))
    await writeFile(
      host.at(`${folder}/hosts.toml`),
      `server = "http://${SLOW_REGISTRY}"\n[host."http://${MIRROR}"]\ncapabilities = ["pull", "resolve"]\n`,
    )
    const layerBytes = 12 * MIB
    const images = []
    for (const percent of [20, 50, 90]) {
      const name = `team/at${percent}:v1`
      const [digest = ''] = await pushProgram(machine, layout, name, sampleBytes(name, layerBytes))
      // containerd writes whole MiB.
      images.push({ percent, name, digest, gotBytes: Math.floor(((layerBytes * percent) / 100 - HELD_BACK_BYTES) / MIB) * MIB })
    }
    const pulls = images.map(({ name }) => Promise.all([host.pullByCri(`${SLOW_REGISTRY}/${name}`), host.run('docker', 'pull', name)]))
    const wanted = images.map(({ gotBytes }) => gotBytes).toReversed()
    for (const downloads of ['/var/lib/containerd/io.containerd.content.v1.content/ingest', '/var/lib/docker/tmp']) {
      await until(`${downloads} has nearly all that the registry has sent`, async () => {
        const { stdout } = await host.run('find', downloads, '-type', 'f', '-printf', '%s ')
        const sizes = stdout
          .split(' ')
          .map(Number)
          .toSorted((a, b) => b - a)
        return wanted.every((bytes, at) => (sizes[at] ?? 0) >= bytes)
      })
    }
    await machine.run('sh', '-c', 'kill -9 $(cat /run/agent.test-pid)')

    for (const [at, { percent, name, digest, gotBytes }] of images.entries()) {
      const [byContainerd, byDocker] = await pulls[at]!
      assert.equal(byContainerd, undefined, name)
      assert.ok(byDocker.code === 0 && byDocker.stdout.includes(digest), `${byDocker.stdout}${byDocker.stderr}`)
      const again = [...host.said('slow').matchAll(new RegExp(`^again at${percent} (?:bytes=(\\d+))?`, 'gm'))].map(([, from]) =>
        Number(from),
      )
      assert.ok(
        again.length === 1 && again[0]! >= gotBytes,
        `containerd had ${gotBytes} bytes of ${name}, and went on from ${again.join()}`,
      )
      assert.match(await machine.run('sh', '-ec', runByCtr(`${SLOW_REGISTRY}/${name}`, `c${at}`)), /^ldconfig/)
    }
  },
)

test(variation('docker that takes the mirror for its HTTP proxy gets images of registries without TLS'), async (t) => {
  const name = 'registry.test:5000'
  const machine = await MirroredHost.open(t, ['docker', 'skopeo'], { flags: ['--mirror-insecure', name] })
  if (machine === undefined) return
  const { host } = machine
  await host.addImage('one', 'team/app')
  await appendFile(host.at('/etc/hosts'), '127.0.0.1 registry.test\n')
  await writeFile(host.at('/etc/docker/daemon.json'), JSON.stringify({ 'insecure-registries': [name], 'storage-driver': 'vfs' }))
  const proxies = [`HTTP_PROXY=http://${MIRROR}`, `HTTPS_PROXY=http://${MIRROR}`]
  await host.start('docker', 'API listen on', 'env', ...proxies, 'dockerd', '--iptables=false', '--ip6tables=false', '--bridge=none')
  await machine.run('docker', 'pull', `${name}/team/app:one`)
  const { images } = JSON.parse((await host.image('ls', '--json')).stdout) as ImageList
  assert.deepEqual(
    images.map((image) => image.name),
    [`${name}/team/app:one`],
  )
})
