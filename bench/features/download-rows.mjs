/** The rows whose bytes come from a server: URLs, S3, container images, and the cache of models and packages. */
import { mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { newUser } from '../../dist/test/interop/testing/cache-clients.js'
import { startRegistry } from '../images/registry.mjs'
import { besideCurl } from './delivery-rows.mjs'
import { CACHE } from './fleet.mjs'
import { smallAndLarge, unevenSizes, writeNoise } from './inputs.mjs'
import { countOf, secondsOf, sizeOf } from './results.mjs'

export const DOWNLOAD_ROWS = {
  url: { needs: ['nginx', 'curl'], measure: url },
  s3: { needs: ['minio', 's5cmd'], measure: s3 },
  'image-pull': { needs: ['docker-registry', 'skopeo'], measure: imagePull },
  'image-send': { needs: ['docker-registry', 'skopeo'], measure: imageSend },
  models: { needs: ['nginx', 'curl'], measure: models },
  packages: { needs: ['uv', 'python3'], measure: packages },
}

const MIRROR = '127.0.0.1:5001'
const LAYERS = 7
const MEAN_PACKAGE_BYTES = 150e3

async function url({ fleet, random, compare }) {
  for (const { amount: bytes, name } of smallAndLarge(random, 40e3, 100e6)) {
    const source = writeNoise(random, join(fleet.sources, name), bytes)
    await using nginx = await fleet.serve(0, source)
    const send = () => fleet.run(0, `polycast send ${nginx.url} --to role=receiver`)
    const line = { feature: 'URL', by: 'command', input: sizeOf(bytes), peer: 'curl' }
    await compare(line, ...besideCurl(fleet, { source, bytes }, name, nginx.url, send))
    await fleet.clear()
  }
}

async function s3({ fleet, random, compare }) {
  const store = join(fleet.directory, 's3')
  mkdirSync(store)
  const server = await fleet.clients[0].call('startS3', writeNoise(random, join(fleet.sources, 'first'), 1), store)
  const env = { ...server.env, POLYCAST_TOKEN: process.env.POLYCAST_TOKEN }
  try {
    for (const { amount: bytes, name } of smallAndLarge(random, 40e3, 130e6)) {
      const source = writeNoise(random, join(fleet.sources, name), bytes)
      const object = new URL(name, server.url).href
      await fleet.run(0, `s5cmd cp ${source} ${object}`, env)
      const getting = (copy, command) =>
        fleet.copying(
          { source, bytes, hosts: [0] },
          () => copy,
          () => fleet.run(0, `${command} ${copy}`, env),
        )
      await compare(
        { feature: 'S3 get', by: 'command', input: sizeOf(bytes), peer: 's5cmd' },
        getting('ours', `polycast get ${object} ${server.getFlags.join(' ')} -o`),
        getting('theirs', `s5cmd cp ${object}`),
      )
      await fleet.clear()
    }
  } finally {
    process.kill(server.pid, 'SIGKILL')
    rmSync(store, { recursive: true, maxRetries: 5 })
  }
}

async function imagePull(row) {
  const { fleet, compare } = row
  for await (const { name, input, push, pulling } of images(row)) {
    await push()
    await compare(
      { feature: 'image pull', by: 'mirror', input, peer: 'docker-registry' },
      pulling(`${MIRROR}/${name}`),
      pulling(`${fleet.registry}/${name}`),
    )
  }
}

/** Both sides end with the same pull, so that the image is in the same place afterwards. */
async function imageSend(row) {
  const { fleet, compare } = row
  for await (const { name, layout, input, push, pulling } of images(row)) {
    // The registry never gets this name, so the mirror cannot answer from there.
    const send = () => fleet.run(0, `polycast image send ${layout} --as ${fleet.registry}/${name}-sent:1 --to role=receiver`)
    await compare(
      { feature: 'image send', by: 'command', input, peer: 'docker-registry' },
      pulling(`${MIRROR}/${name}-sent`, send),
      pulling(`${fleet.registry}/${name}`, push),
    )
  }
}

/** Starts a registry, and yields a new image for each run. `pulling` gives a side on which all receivers pull the image after `first`. */
async function* images({ fleet, random }) {
  const { directory, processes } = fleet
  const folder = join(directory, 'registry')
  await startRegistry({ k: 0, address: fleet.address(0), folder, directory, processes })
  // skopeo remembers where it has seen blobs, in a folder that this variable moves.
  const skopeo = `env _CONTAINERS_ROOTLESS_UID=1 XDG_DATA_HOME=$PWD skopeo --insecure-policy copy -q`
  for (const { amount: bytes, name } of smallAndLarge(random, 300e3, 50e6)) {
    const layout = join(fleet.sources, name)
    const tars = unevenSizes(random, LAYERS, bytes).map((size, at) => writeNoise(random, join(fleet.home(0), `layer-${at}`), size))
    const pack = tars.map((file) => `tar -cf ${file}.tar -C / ${file.slice(1)}`).join('; ')
    await fleet.run(0, `${pack}; ${skopeo} tarball:${tars.map((file) => `${file}.tar`).join(':')} oci:${layout}:1`)
    const push = () => fleet.run(0, `${skopeo} --dest-tls-verify=false oci:${layout}:1 docker://${fleet.registry}/${name}:1`)
    const pulling = (image, first) => {
      const copy = `copy-${random.uint32()}`
      return fleet.copying(
        { source: join(layout, 'blobs'), bytes },
        () => `${copy}/blobs`,
        async () => {
          await first?.()
          await fleet.runOnReceivers(`${skopeo} --src-tls-verify=false docker://${image}:1 oci:${copy}:1`)
        },
      )
    }
    yield { name, layout, input: `${LAYERS} layers, ${sizeOf(bytes)}`, push, pulling }
    await fleet.clear()
    rmSync(folder, { recursive: true })
  }
}

async function models({ fleet, random, compare }) {
  for (const { amount: bytes, name } of smallAndLarge(random, 40e3, 70e6)) {
    const source = writeNoise(random, join(fleet.sources, name), bytes)
    await using nginx = await fleet.serve(0, source)
    for (const when of ['first', 'again']) {
      const getting = (copy, from) =>
        fleet.copying(
          { source, bytes },
          () => copy,
          () => fleet.runOnReceivers(`curl -fsS --noproxy '*' -o ${copy} ${from}`),
        )
      await compare(
        { feature: `model file, ${when}`, by: 'cache', input: sizeOf(bytes), peer: 'nginx' },
        getting(`ours-${when}`, `http://${CACHE}/files/${name}`),
        getting(`theirs-${when}`, nginx.url),
      )
    }
    await fleet.clear()
  }
}

async function packages({ fleet, random, compare }) {
  const { variables } = JSON.parse(await fleet.run(0, 'polycast cache env --json --allow index-replaced'))
  for (const { amount: count, name } of smallAndLarge(random, 4, 120)) {
    const sizes = unevenSizes(random, count, count * MEAN_PACKAGE_BYTES)
    const names = sizes.map((_, at) => `${name.replace('-', '')}p${at}`)
    await fleet.clients[0].call('publishWheels', Object.fromEntries(names.map((one, at) => [one, sizes[at]])), fleet.sources)
    const installing = (settings) => async () => {
      const home = join(fleet.home(0), `user-${random.uint32()}`)
      const install = `uv pip install -q --target ${home}/site ${names.join(' ')}`
      const seconds = await secondsOf(() => fleet.run(0, install, { ...newUser(home), ...settings }))
      await fleet.run(0, `for name in ${names.join(' ')}; do cmp ${fleet.sources}/$name ${home}/site/$name/data.bin; done`)
      return seconds
    }
    for (const when of ['first', 'again']) {
      const input = `${countOf(count, 'wheel')}, ${sizeOf(count * MEAN_PACKAGE_BYTES)}`
      const line = { feature: `packages, ${when}`, by: 'cache', input, peer: 'uv alone' }
      await compare(line, installing(variables), installing({ UV_DEFAULT_INDEX: `${fleet.packageIndex}/simple/` }))
    }
    await fleet.clear()
  }
}
