/** Archives of images with Debian's engines: reading all that they write, and loading into each of them. */
import assert from 'node:assert/strict'
import { createReadStream, existsSync } from 'node:fs'
import { cp, mkdir, stat, writeFile } from 'node:fs/promises'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { readImageArchive, type ArchivedImages } from '#src/agent/images/archives/read-archive.js'
import { SampleArchive, sampleImage } from '#src/agent/images/archives/testing/sample-archives.js'
import { digestOf, readManifest } from '#src/agent/images/distribution/oci-manifest.js'
import { temporaryDirectory } from '#src/outputs/testing/sample-source.js'
import { until } from '../testing/cluster.ts'
import { EngineHost } from '../testing/engine-host.ts'
import { ARCHITECTURE } from './testing/image-layout.ts'

const DOOR = fileURLToPath(new URL('testing/engine-door.js', import.meta.url))
const [NAME, ALIAS, OTHER] = ['example.test/team/app:1', 'docker.io/library/app:latest', 'docker.io/library/app:other']
/** An image with a repeated layer, which docker stores as a link in its archives. */
const IMAGE = sampleImage(['a', 'b', 'a'], ARCHITECTURE)
const ID = digestOf(IMAGE.config)

test('archives and the engines docker, podman and containerd', async (t) => {
  const host = await EngineHost.open(t, 'containerd', 'ctr', 'dockerd', 'docker', 'podman', 'skopeo')
  if (host === undefined) return
  const sh = async (script: string): Promise<string> => {
    const { code, stdout, stderr } = await host.run('sh', '-ec', `cd /run/spool; ${script}`)
    assert.equal(code, 0, `${script}: ${stderr}`)
    return stdout.trim()
  }
  const door = (words: string, variables = ''): Promise<string> => sh(`${variables} '${process.execPath}' '${DOOR}' ${words}`)
  const read = async (name: string): Promise<ArchivedImages> => {
    const path = host.at(`/run/spool/${name}`)
    // The real path of a folder would resolve outside the test's machine, so the folder is copied out before it is read.
    if (!(await stat(path)).isDirectory()) return await readImageArchive({ stream: createReadStream(path) }, outside)
    await cp(path, `${outside}/${name}`, { recursive: true, verbatimSymlinks: true })
    return await readImageArchive({ folder: `${outside}/${name}` }, outside)
  }
  /** The names and the id of each image. */
  const summary = async (name: string): Promise<[string[], string | undefined][]> => {
    const { images, manifests } = await read(name)
    return images.map(({ names, digest }) => [names.toSorted(), readManifest(manifests.get(digest)!.bytes).blobs[0]?.digest])
  }
  const outside = temporaryDirectory(t)
  await mkdir(host.at('/run/spool'))
  await sh('chmod 777 .')
  for (const [file, image] of Object.entries({ 'app.tar': IMAGE, 'other.tar': sampleImage(['a', 'c'], ARCHITECTURE) })) {
    const archive = new SampleArchive()
    await writeFile(host.at(`/run/spool/${file}`), await archive.put('manifest.json', [archive.dockerImage(image, null)]).tar())
  }

  await t.test('an engine that is not running is skipped, or reported if it was asked for by name', async () => {
    assert.equal(await door(`load auto app.tar ${NAME} ${ALIAS}`), 'podman')
    assert.match(await door(`load docker app.tar ${NAME}`), /engine-unusable.*connect/)
    assert.match(await door(`load containerd app.tar ${NAME}`), /engine-unusable.*does not answer at/)
    assert.match(await door(`load k3s app.tar ${NAME}`), /engine-not-found/)
    assert.match(await door(`load podman app.tar ${NAME}`, 'AS_USER=daemon HOME=/run'), /system user daemon.*rootless/)
    assert.match(await door(`load podman app.tar ${NAME}`, 'AS_USER=nobody HOME=/nonexistent'), /has no home.*rootless/)
  })

  await t.test("a system user reaches root's podman by its socket", async () => {
    await host.start('podman', '', 'podman', 'system', 'service', '--time', '0', 'unix:///run/podman.sock')
    await until('podman listens', () => existsSync(host.at('/run/podman.sock')))
    await sh('chmod 666 /run/podman.sock; mkdir -m 777 home')
    const variables = 'AS_USER=nobody HOME=/run/spool/home CONTAINER_HOST=unix:///run/podman.sock'
    assert.equal(await door(`load podman app.tar ${NAME}-remote`, variables), 'podman')
    assert.equal(await door(`save podman remote.tar ${NAME}-remote`, variables), 'podman')
    assert.deepEqual(await summary('remote.tar'), [[[`${NAME}-remote`], ID]])
    await host.stop('podman')
  })

  await host.startContainerd()
  await t.test('containerd gets the image in the namespace of its users, and pinned for Kubernetes', async () => {
    const labels = (namespace: string): Promise<string> => sh(`ctr -n ${namespace} images ls name==${NAME}`)
    assert.equal(await door(`load containerd app.tar ${NAME} ${ALIAS}`), 'containerd')
    assert.equal(await sh('ctr images ls -q'), `${ALIAS}\n${NAME}`)
    assert.doesNotMatch(await labels('default'), /pinned/)
    await door(`load containerd app.tar ${NAME}`, 'CONTAINERD_NAMESPACE=own')
    assert.equal(await sh('ctr -n own images ls -q'), NAME)
    await sh('mkdir /var/lib/kubelet')
    assert.equal(await door(`load auto app.tar ${NAME}`), 'containerd')
    assert.match(await labels('k8s.io'), /io.cri-containerd.pinned=pinned/)
    assert.match(await door(`load auto app.tar ${NAME}`, 'AS_USER=nobody'), /"containerd".*forbidden/)
  })

  await t.test('k3s gets the image through its own ctr, unpacked by the snapshotter of its configuration', async () => {
    // This machine's containerd stands in for that of k3s.
    const files = '/var/lib/rancher/k3s/agent/etc/containerd'
    await sh(`mkdir -p bin /etc/rancher/k3s /run/k3s ${files}; ln -s /run/containerd /run/k3s/containerd`)
    await writeFile(host.at('/run/spool/bin/k3s'), '#!/bin/sh\nexec "$@"\n', { mode: 0o755 })
    await writeFile(host.at(`${files}/config.toml`), '[plugins."io.containerd.cri.v1.images"]\nsnapshotter = "native"\n')
    assert.equal(await door(`load auto other.tar ${NAME}-k3s`, 'PATH=/run/spool/bin:$PATH'), 'k3s')
    assert.match(await sh(`ctr -n k8s.io images ls name==${NAME}-k3s`), /pinned/)
    assert.match(await sh('ctr -n k8s.io snapshots --snapshotter native ls'), /Committed/)
    await sh('rm -r /etc/rancher')
  })

  await t.test('containerd saves all platforms of an image, or those that it has', async () => {
    const archive = new SampleArchive()
    const platforms = [ARCHITECTURE, 's390x'].map((architecture) => ({ os: 'linux', architecture }))
    const index = archive.index(
      platforms.map((platform) => ({ ...archive.ociImage([platform.architecture], platform.architecture).manifest, platform })),
    )
    archive
      .list({ ...index, annotations: { 'io.containerd.image.name': `${NAME}-all` } })
      .put('oci-layout', { imageLayoutVersion: '1.0.0' })
    await writeFile(host.at('/run/spool/all.tar'), await archive.tar())
    for (const [namespace, flag, count] of [
      ['whole', '--all-platforms', 2],
      ['sparse', '', 1],
    ] as const) {
      await sh(`ctr -n ${namespace} images import ${flag} all.tar`)
      // containerd's garbage collection would remove the layers of other platforms only later, so the test removes one itself.
      if (count === 1) await sh(`ctr -n sparse content rm ${archive.ociImage(['s390x'], 's390x').layers[0]!.digest}`)
      assert.equal(await door(`save containerd ${namespace}.tar ${NAME}-all`, `CONTAINERD_NAMESPACE=${namespace}`), 'containerd')
      const { images, manifests } = await read(`${namespace}.tar`)
      assert.equal(readManifest(manifests.get(images[0]!.digest)!.bytes).manifests.length, count)
      assert.equal(images[0]!.digest === index.digest, count === 2)
    }
  })

  await host.start('docker', 'API listen on', 'dockerd', '--iptables=false', '--ip6tables=false', '--bridge=none')
  await t.test('docker and podman have the image under its id', async () => {
    assert.equal(await door(`load auto app.tar ${NAME} ${ALIAS}`), 'docker')
    assert.equal(await sh(`docker image inspect -f '{{.Id}}' ${NAME} app`), `${ID}\n${ID}`)
    assert.equal(await sh(`podman image inspect -f 'sha256:{{.Id}}' ${NAME} app`), `${ID}\n${ID}`)
    assert.match(await door(`load auto app.tar ${NAME}`, 'AS_USER=nobody'), /"docker".*forbidden/)
    for (const engine of ['docker', 'podman']) assert.equal(await door(`load ${engine} other.tar ${OTHER}`), engine)
  })

  await t.test('each engine saves the one image that a short name means', async () => {
    for (const [engine, name] of Object.entries({ docker: 'app:latest', podman: ALIAS, containerd: ALIAS })) {
      assert.equal(await door(`save ${engine} ${engine}.tar app`), engine)
      assert.deepEqual(await summary(`${engine}.tar`), [[[name], ID]], engine)
    }
    await sh(`podman tag ${NAME} built-here`)
    assert.equal(await door('save auto built.tar built-here'), 'podman')
    assert.match(
      await door('save auto none.tar none:1'),
      /engine-lacks-image.*docker does not list it; containerd does not list it; podman/,
    )
    assert.equal(await door(`save auto by-id.tar ${ID.slice(7, 19)}`), 'docker')
    assert.match(await door(`save auto none.tar ${ID.slice(7, 10)}`), /engine-lacks-image/)
    assert.match(await door('save auto none.tar --help'), /usage/)
  })

  await t.test('the other formats of these programs are read', async () => {
    const forms: Record<string, [command: string, names: string[]]> = {
      'docker-dir': [`podman save -q --format docker-dir -o docker-dir ${NAME}`, []],
      'by-id.tar.gz': [`docker save ${ID} | gzip > by-id.tar.gz`, []],
      unpacked: ['mkdir unpacked; tar -C unpacked -xf docker.tar', ['app:latest']],
      'skopeo.tar': [`skopeo copy -q docker-archive:docker.tar docker-archive:skopeo.tar:${NAME}`, [NAME]],
    }
    for (const [file, [command, names]] of Object.entries(forms)) {
      await sh(command)
      assert.deepEqual(await summary(file), [[names, ID]], file)
    }
    // Podman rewrites the config for the OCI formats, so these images have a different id.
    for (const format of ['oci-archive', 'oci-dir']) {
      await sh(`podman save -q --format ${format} -o ${format} ${NAME}`)
      assert.deepEqual((await summary(format))[0]?.[0], [NAME], format)
    }
    await sh(`podman save -q -m -o two-podman.tar ${NAME} ${OTHER}; docker save -o two-docker.tar ${NAME} ${OTHER}`)
    const digests = async (file: string): Promise<string[]> => (await read(file)).images.map(({ digest }) => digest).toSorted()
    assert.equal((await digests('two-podman.tar')).length, 2)
    assert.deepEqual(await digests('two-docker.tar'), await digests('two-podman.tar'))
    await sh(`docker export -o files.tar $(docker create ${NAME} /file)`)
    await assert.rejects(read('files.tar'), /is a file system/)
  })

  await t.test('an archive with gzipped layers is loaded too, and a full disk is reported', async () => {
    for (const engine of ['docker', 'podman', 'containerd']) assert.equal(await door(`load ${engine} oci-archive ${NAME}-gzip`), engine)
    await sh('mkdir /run/full; mount -t tmpfs -o size=4k tmpfs /run/full')
    assert.match(await door(`save docker /run/full/app.tar ${NAME}`), /engine-failed.*no space left/)
    assert.equal(await sh('ls /run/full'), '')
    assert.match(await door(`load podman app.tar ${NAME}`, 'TMPDIR=/run/full'), /engine-failed.*no space left/)
  })
})
