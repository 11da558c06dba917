/** The older builds that a node considers for a layer. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { ImageKnowledge } from './image-knowledge.ts'

const digestOf = (text: string): string => `sha256:${createHash('sha256').update(text).digest('hex')}`

/** Knowledge of the images of one repository, the oldest first. Each image is given as layer names with sizes. */
function knowing(...images: readonly Record<string, number>[]): ImageKnowledge {
  const known = new ImageKnowledge()
  for (const layers of images) addImage(known, layers)
  return known
}

function addImage(known: ImageKnowledge, layers: Record<string, number>): string {
  return addManifest(known, {
    config: { digest: digestOf(JSON.stringify(layers)), size: 100, mediaType: '' },
    layers: Object.entries(layers).map(([name, size]) => ({ digest: digestOf(name), size, mediaType: '' })),
  })
}

function addManifest(known: ImageKnowledge, content: object): string {
  const bytes = Buffer.from(JSON.stringify(content))
  const digest = digestOf(bytes.toString())
  known.apply({ t: 'manifest', digest, mediaType: '', base64: bytes.toString('base64') })
  known.apply({ t: 'in', repository: 'docker.io/team/app', digest })
  return digest
}

test('the layer at the same place of the last image comes first, then older ones', () => {
  const known = knowing({ base: 900, app1: 500 }, { base: 900, app2: 510 }, { base: 900, app3: 520 })
  assert.deepEqual(known.olderBuilds(digestOf('app3')), [digestOf('app2'), digestOf('app1')])
  assert.deepEqual(known.olderBuilds(digestOf('base')), [])
  assert.deepEqual(known.olderBuilds(digestOf('unknown')), [])
})

test('a limited token has only its own earlier layers as older builds, also after a restart', () => {
  const before = knowing({ own: 500 }, { secret: 510 }, { guess: 520 })
  before.apply({ t: 'owned', owner: 'ci', digest: digestOf('own') })
  const known = new ImageKnowledge()
  for (const record of before.records()) known.apply(record)
  assert.deepEqual(known.olderBuilds(digestOf('guess'), 'ci'), [digestOf('own')])
  assert.deepEqual(known.olderBuilds(digestOf('guess'), 'other'), [])
})

test('among the services of one repository, shared layers count first, then a similar size', () => {
  const known = knowing({ base: 900, web1: 500 }, { base: 900, jobs: 700 }, { other: 900, mail: 500 }, { base: 900, web2: 505 })
  assert.deepEqual(known.olderBuilds(digestOf('web2')), ['web1', 'jobs', 'mail'].map(digestOf))
})

test('the last build for the same platform comes before the newer layers of other platforms', () => {
  const known = knowing()
  for (const build of [1, 2]) {
    const manifests = ['amd64', 'arm64', 's390x'].map((architecture) => {
      const digest = addImage(known, { [`${architecture} ${build}`]: 500 })
      return { digest, size: 300, mediaType: '', platform: { os: 'linux', architecture } }
    })
    addManifest(known, { manifests })
  }
  for (const architecture of ['amd64', 'arm64', 's390x'])
    assert.equal(known.olderBuilds(digestOf(`${architecture} 2`))[0], digestOf(`${architecture} 1`))
})

test('an inserted layer does not hide the older builds of later layers, and a layer of a very different size is no match', () => {
  const known = knowing({ base: 900, app1: 500 }, { base: 900, tools: 20, app2: 510 })
  assert.deepEqual(known.olderBuilds(digestOf('app2')), [digestOf('app1')])
  assert.deepEqual(known.olderBuilds(digestOf('tools')), [])
})

test('a plain tar layer may be the next build of a much smaller gzipped layer', () => {
  const known = knowing()
  for (const [name, size, ending] of [
    ['pulled', 100, 'tar+gzip'],
    ['short', 100, 'tar'],
    ['saved', 600, 'tar'],
  ] as const) {
    const layer = { digest: digestOf(name), size, mediaType: `application/vnd.oci.image.layer.v1.${ending}` }
    addManifest(known, { config: { digest: digestOf(`config of ${name}`), size: 100, mediaType: '' }, layers: [layer] })
  }
  assert.deepEqual(known.olderBuilds(digestOf('saved')), [digestOf('pulled')])
})
