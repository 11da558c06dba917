/** Checks the OpenAPI document against the routes, both ways, by calling each route for real. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'node:test'
import { z } from 'zod'
import { KIB, URL_A } from '../../deliveries/orders/testing/test-bed.ts'
import { buildSealed } from '../../../core/content/index.ts'
import { sampleSound } from '../../../core/live/testing/sample-sound.ts'
import type { UploadInfo } from '../../deliveries/orders/uploading/upload-info.ts'
import { blake3 } from '../../transfer/data-plane/blake3.ts'
import { encodeManifest, proofOf } from '../../transfer/data-plane/uploads/upload-format.ts'
import { DEFAULT_MEDIA_TYPE } from '../../transfer/sources/location.ts'
import { until } from '../../../system/testing/test-time.ts'
import { fail } from '../../../system/errors.ts'
import { openapiDocument, openapiReference } from './openapi.ts'
import { ROUTES } from './routes/routes.ts'
import { TestApi } from './testing/test-api.ts'
import type { Answer } from './testing/test-api.ts'

interface Operation {
  operationId: string
  responses: Record<string, { content: Record<string, { schema?: { $ref: string } }> }>
  parameters?: { name: string; in: string }[]
}
type Paths = Record<string, Record<string, Operation>>

const DOCUMENT = openapiDocument('0') as unknown as { paths: Paths; components: { schemas: Record<string, object> } }
const OPERATIONS = Object.entries(DOCUMENT.paths).flatMap(([path, methods]) =>
  Object.entries(methods).map(([method, operation]) => ({ path, method: method.toUpperCase(), ...operation })),
)

/** Caches the results of `fromDocument`, because reading a schema takes longer than most API calls. */
const schemas = new Map<string, z.ZodType>()

/** Checks an answer against the document: status, content type, and the body against the schema in the document itself. */
function checkAnswer(operation: Operation, answer: Answer, what: string): void {
  const response = operation.responses[answer.status]
  assert.ok(response, `${what}: the document knows no status ${answer.status}: ${answer.bytes.toString().slice(0, 500)}`)
  const type = answer.headers['content-type']?.split(';')[0] ?? ''
  const content = response.content[type]
  assert.ok(content, `${what}: the document knows no ${type} for ${answer.status}`)
  if (content.schema === undefined) return
  const schema = fromDocument(content.schema.$ref)
  for (const body of type === 'application/x-ndjson' ? answer.lines() : [answer.json()]) {
    const parsed = schema.safeParse(body)
    assert.ok(parsed.success, `${what}: ${JSON.stringify(body)}: ${parsed.error?.message}`)
  }
}

/** The schema that the document names, read back from the document. */
function fromDocument($ref: string): z.ZodType {
  if (schemas.has($ref)) return schemas.get($ref)!
  const moved = JSON.parse(
    JSON.stringify({ $ref, $defs: DOCUMENT.components.schemas }).replaceAll('#/components/schemas/', '#/$defs/'),
  ) as Parameters<typeof z.fromJSONSchema>[0]
  const schema = z.fromJSONSchema(moved)
  schemas.set($ref, schema)
  return schema
}

test('an answer that does not match the document fails the schema check', () => {
  const schema = fromDocument('#/components/schemas/DeliveryEvent')
  const receipt = { member: 'n1', status: 'done', totalBytes: 1, receivedBytes: 1, reusedBytes: 0, durationMs: 1, at: 1 }
  assert.ok(schema.safeParse({ event: 'receipt', id: 'd', receipt }).success)
  assert.ok(!schema.safeParse({ event: 'receipt', id: 'd', receipt: { ...receipt, status: 'well' } }).success)
  assert.ok(!schema.safeParse({ event: 'receipt', id: 'd', receipt: { ...receipt, totalBytes: undefined } }).success)
  assert.ok(!schema.safeParse({ event: 'nothing' }).success)
})

/** The state that the calls of the upload operations share. */
const upload = { route: '', nonce: '' }

/** For each operation, a real call that succeeds and, if the operation can fail, a call that fails. */
const CALLS: Record<string, (api: TestApi, ids: { content: string; source: string }) => Promise<Answer[]>> = {
  setName: async (api, { content }) => [
    await api.ask('PUT', '/v1/names/team/app:1', { body: { content } }),
    await api.ask('PUT', '/v1/names/team/app:1', { body: { content, if: 'none' } }),
  ],
  showName: async (api) => [await api.ask('GET', '/v1/names/team%2Fapp:1'), await api.ask('GET', '/v1/names/other')],
  listNames: async (api) => [await api.ask('GET', '/v1/names')],
  removeName: async (api) => [await api.ask('DELETE', '/v1/names/team/app:1'), await api.ask('DELETE', '/v1/names/-')],
  pinCopies: async (api, { content }) => [
    await api.ask('PUT', `/v1/contents/${content}/copies`, { body: { copies: 2 } }),
    await api.ask('PUT', `/v1/contents/${content}/copies`, { body: { copies: 9 } }),
  ],
  unpinCopies: async (api, { content }) => [await api.ask('DELETE', `/v1/contents/${content}/copies`)],
  exportCatalog: async (api) => [await api.ask('GET', '/v1/catalog')],
  async importCatalog(api) {
    const [text, headers] = [(await api.ask('GET', '/v1/catalog')).bytes.toString(), { 'content-type': 'application/x-ndjson' }]
    return [await api.ask('POST', '/v1/catalog', { text, headers }), await api.ask('POST', '/v1/catalog', { text: 'other', headers })]
  },
  async send(api, { source }) {
    const body = { source, selector: 'all', dest: 'x' }
    await api.bed.nodes.get('n3')?.membership.leave()
    return [
      await api.ask('POST', '/v1/deliveries', { body: { ...body, id: 'd-1' } }),
      await api.ask('POST', '/v1/deliveries?reply=end', { body }),
      await api.ask('POST', '/v1/deliveries?reply=start', { body }),
      await api.ask('POST', '/v1/deliveries?reply=end', { body: { ...body, dest: '../x' } }),
      await api.ask('POST', '/v1/deliveries', { body: { ...body, dest: '../x' } }),
      await api.ask('POST', '/v1/deliveries', { body: { ...body, selector: 'x' } }),
      await api.ask('POST', '/v1/deliveries', { body: { ...body, source: '/none' } }),
      await api.ask('POST', '/v1/deliveries', { body: { selektor: 'all' } }),
    ]
  },
  async beginUpload(api) {
    const body = { order: { source: '/build/a', selector: 'all' }, totalBytes: 1, isTree: false, files: 0 }
    const begun = await api.ask('POST', '/v1/uploads', { body })
    upload.route = `/v1/uploads/${(begun.json() as UploadInfo).id}`
    return [begun, await api.ask('POST', '/v1/uploads', { body: { ...body, totalBytes: 2 ** 40 } })]
  },
  async putUploadManifest(api) {
    const entries = { lengths: [1], hashes: blake3(Buffer.from('a')) }
    const text = encodeManifest(buildSealed(entries, { averageBytes: 16 * KIB, mediaType: DEFAULT_MEDIA_TYPE, treeBytes: 0, hash: blake3 }))
    return [await api.ask('PUT', `${upload.route}/manifest`, { text }), await api.ask('PUT', '/v1/uploads/none/manifest', { text })]
  },
  async showUpload(api) {
    const shown = await api.ask('GET', upload.route)
    upload.nonce = (shown.json() as UploadInfo).plan!.nonce
    return [shown]
  },
  async putUploadChunks(api) {
    const proof = proofOf(Buffer.from(upload.nonce, 'hex'), [])
    const put = (chunk: string): Promise<Answer> =>
      api.ask('PUT', `${upload.route}/chunks?first=0&count=1`, { text: Buffer.concat([Buffer.from(chunk), proof]) })
    return [await put('b'), await put('a')]
  },
  finishUpload: async (api) => [await api.ask('POST', `${upload.route}/finish`)],
  endUpload: async (api) => [await api.ask('DELETE', upload.route), await api.ask('DELETE', upload.route)],
  askAboutPath: async (api, { source }) => [await api.ask('POST', '/v1/path-facts', { body: { path: source, read: true } })],
  listDeliveries: async (api) => [await api.ask('GET', '/v1/deliveries'), await api.ask('GET', '/v1/deliveries?scope=cluster')],
  showDelivery: async (api) => [await api.ask('GET', '/v1/deliveries/d-1'), await api.ask('GET', '/v1/deliveries/none')],
  followDelivery: async (api) => [await api.ask('GET', '/v1/deliveries/d-1/events'), await api.ask('GET', '/v1/deliveries/none/events')],
  cancelDelivery: async (api) => [await api.ask('DELETE', '/v1/deliveries/d-1'), await api.ask('DELETE', '/v1/deliveries/none')],
  async pauseDelivery(api, { source }) {
    // The selector names a member that never joins, which keeps the delivery running.
    const body = { source, selector: 'name=n9', timeoutMs: 60_000, dest: 'app', release: true, batch: '1', id: 'r-1' }
    await api.ask('POST', '/v1/deliveries?reply=start', { body: { ...body, allow: ['selector-unmatched'] } })
    return [await api.ask('POST', '/v1/deliveries/r-1/pause'), await api.ask('POST', '/v1/deliveries/d-1/pause')]
  },
  resumeDelivery: async (api) => [await api.ask('POST', '/v1/deliveries/r-1/resume'), await api.ask('POST', '/v1/deliveries/none/resume')],
  async undoDelivery(api, { source }) {
    await api.ask('POST', '/v1/deliveries?reply=end', { body: { source, selector: 'name=n2', dest: 'app', release: true, id: 'r-2' } })
    return [
      await api.ask('POST', '/v1/deliveries/r-1/undo?reply=start', { body: {} }),
      await api.ask('POST', '/v1/deliveries/r-2/undo', { body: {} }),
      await api.ask('POST', '/v1/deliveries/d-1/undo', { body: {} }),
    ]
  },
  listReleases: async (api) => [
    await api.ask('GET', '/v1/releases'),
    await api.ask('GET', '/v1/releases?dest=app'),
    await api.ask('GET', '/v1/releases?dest=none'),
  ],
  listDeliveryApis: async (api) => [await api.ask('GET', '/v1/deliveries/d-1/apis')],
  get: async (api) => [
    await api.ask('POST', '/v1/gets', { body: { source: URL_A, id: 'g-1', output: join(api.bed.directory, 'out') } }),
    await api.ask('POST', '/v1/gets?reply=end', { body: { source: URL_A } }),
    await api.ask('POST', '/v1/gets?reply=start', { body: { source: URL_A } }),
    await api.ask('POST', '/v1/gets', { body: { source: 'http://none/' } }),
    await api.ask('POST', '/v1/gets?reply=end', { body: { source: 'http://none/' } }),
    await api.ask('POST', '/v1/gets', { body: { source: 'nonsense' } }),
  ],
  listGets: async (api) => [await api.ask('GET', '/v1/gets')],
  showGet: async (api) => [await api.ask('GET', '/v1/gets/g-1'), await api.ask('GET', '/v1/gets/none')],
  cancelGet: async (api) => [await api.ask('DELETE', '/v1/gets/g-1'), await api.ask('DELETE', '/v1/gets/none')],
  renewS3Keys: async (api) => [await api.ask('PUT', '/v1/s3-keys/0', { body: { accessKeyId: 'a', secretAccessKey: 's' } })],
  listContents: async (api) => [await api.ask('GET', '/v1/contents')],
  showContent: async (api, { content }) => [await api.ask('GET', `/v1/contents/${content}`), await api.ask('GET', '/v1/contents/00000000')],
  readContent: async (api, { content }) => [
    await api.ask('GET', `/v1/contents/${content}/data`),
    await api.ask('GET', `/v1/contents/${content}/data`, { headers: { range: 'bytes=0-9' } }),
    await api.ask('GET', `/v1/contents/${content}/data`, { headers: { range: 'bytes=99999999-' } }),
    await api.ask('GET', '/v1/contents/00000000/data'),
  ],
  offerContent: async (api, { content }) => [
    await api.ask('POST', `/v1/contents/${content}/offer`, { body: { key: 'a'.repeat(32) } }),
    await api.ask('POST', `/v1/contents/${content}/offer`, { body: { key: '../data' } }),
  ],
  endContentOffer: async (api, { content }) => [
    await api.ask('POST', `/v1/contents/${content}/offer/end`, { body: { key: 'a'.repeat(32) } }),
    await api.ask('POST', `/v1/contents/${content}/offer/end`, { body: { key: 'a'.repeat(32), takenTo: 'relative' } }),
  ],
  pinContent: async (api, { content }) => [
    await api.ask('PUT', `/v1/contents/${content}/pin`),
    await api.ask('PUT', '/v1/contents/00000000/pin'),
  ],
  verifyContent: async (api, { content }) => [
    await api.ask('POST', `/v1/contents/${content}/verify`),
    await api.ask('POST', '/v1/contents/zz/verify'),
  ],
  unpinContent: async (api, { content }) => [
    await api.ask('DELETE', `/v1/contents/${content}/pin`),
    await api.ask('DELETE', '/v1/contents/00000000/pin'),
  ],
  removeContent: async (api, { content }) => {
    await api.ask('PUT', `/v1/contents/${content}/pin`)
    return [
      await api.ask('DELETE', `/v1/contents/${content}`),
      await api.ask('DELETE', `/v1/contents/${content}?force=true`),
      await api.ask('DELETE', `/v1/contents/${content}?force=maybe`),
    ]
  },
  async pullImage(api) {
    const digest = api.registry.push('team/app', 'v1', [Buffer.from('a layer')]).digest
    const body = { image: `team/app@${digest}`, selector: 'name=n1' }
    return [
      await api.ask('POST', '/v1/image-pulls', { body: { ...body, image: 'team/app:v1', id: 'p-1' } }),
      await api.ask('POST', '/v1/image-pulls?reply=end', { body }),
      await api.ask('POST', '/v1/image-pulls?reply=start', { body }),
      await api.ask('POST', '/v1/image-pulls?reply=end', { body: { ...body, platforms: ['linux/arm64'], selector: 'all' } }),
      await api.ask('POST', '/v1/image-pulls', { body: { ...body, image: 'A' } }),
      await api.ask('POST', '/v1/image-pulls', { body: { ...body, selector: 'x' } }),
    ]
  },
  listImagePulls: async (api) => [await api.ask('GET', '/v1/image-pulls')],
  showImagePull: async (api) => [await api.ask('GET', '/v1/image-pulls/p-1'), await api.ask('GET', '/v1/image-pulls/none')],
  cancelImagePull: async (api) => [await api.ask('DELETE', '/v1/image-pulls/p-1'), await api.ask('DELETE', '/v1/image-pulls/none')],
  listMirrorRequests: async (api) => [await api.ask('GET', '/v1/mirror-requests?from=0&containing=app')],
  changeImage: async (api) => [
    await api.ask('POST', '/v1/image-changes', { body: { action: 'pin', image: 'team/none', selector: 'all' } }),
    await api.ask('POST', '/v1/image-changes', { body: { action: 'remove', image: 'team/none' } }),
    await api.ask('POST', '/v1/image-changes', { body: { action: 'unpin', image: 'A' } }),
  ],
  listImages: async (api) => [await api.ask('GET', '/v1/images')],
  showImage: async (api) => [
    await api.ask('GET', `/v1/images/${encodeURIComponent(`${api.registry.host}/team/app:v1`)}`),
    await api.ask('GET', '/v1/images/none'),
  ],
  collectGarbage: async (api) => [await api.ask('POST', '/v1/gc')],
  listInventory: async (api) => [await api.ask('GET', '/v1/inventory')],
  listMembers: async (api) => [await api.ask('GET', '/v1/members')],
  async explainMember(api) {
    const path = { kind: 'indirect', via: 'n3', sentAt: 2, outcome: 'nack', afterMs: 3, reason: undefined } as const
    const probe = { by: 'n1', about: 'n2', startedAt: 1, endedAt: 9, healthScore: 0, lastRttMs: 1, paths: [path] }
    const accusers = [{ by: 'n3', at: 5 }]
    const verdict = {
      about: 'n2',
      state: 'dead',
      incarnation: 4,
      from: 'n1',
      source: 'time-out',
      at: 10,
      accusers,
      grounds: 'silent',
      timeoutMs: 7,
      probe,
    } as const
    api.gossip.verdicts.set('n2', verdict)
    return [
      await api.ask('GET', '/v1/members/n1/verdict'),
      await api.ask('GET', '/v1/members/n2/verdict'),
      await api.ask('GET', '/v1/members/none/verdict'),
    ]
  },
  forgetMember: async (api) => [
    await api.ask('POST', '/v1/members/gone/forget', { body: { prune: true } }),
    await api.ask('POST', '/v1/members/n2/forget', { body: {} }),
    await api.ask('POST', '/v1/members/none/forget', { body: {} }),
    await api.ask('POST', '/v1/members/n2/forget'),
  ],
  join: async (api) => [
    await api.ask('POST', '/v1/join', { body: { addresses: ['10.0.0.1', 'a:7946'] } }),
    await api.ask('POST', '/v1/join', { body: { addresses: ['nobody:1'] } }),
    await api.ask('POST', '/v1/join', { body: { addresses: [] } }),
    await api.ask('POST', '/v1/join', { body: { addresses: ['10.0.0.1:port'] } }),
  ],
  leave: async (api) => [await api.ask('POST', '/v1/leave')],
  showTags: async (api) => [await api.ask('GET', '/v1/tags')],
  changeTags: async (api) => [
    await api.ask('PUT', '/v1/tags', { body: { set: { zone: 'eu' }, remove: ['role'] } }),
    await api.ask('PUT', '/v1/tags', { body: { set: { name: 'x' } } }),
  ],
  async changeMemberTags(api) {
    const { members } = api.bed.cluster
    members.set('till', { ...members.get('n2')!, name: 'till', outbound: { seed: 'n1', site: 'shop', seenAddress: '', isLimited: true } })
    const change = (name: string) => api.ask('PUT', `/v1/members/${name}/tags`, { body: { set: { shop: '1' } } })
    return [await change('till'), await change('n2'), await change('none')]
  },
  listKeys: async (api) => [await api.ask('GET', '/v1/keys')],
  async changeKeys(api) {
    const key = Buffer.alloc(32, 1).toString('base64')
    return [
      await api.ask('POST', '/v1/keys', { body: { operation: 'install', key } }),
      await api.ask('POST', '/v1/keys', { body: { operation: 'list', key } }),
    ]
  },
  async examine(api) {
    api.gossip.findings = [{ code: 'host-gone', severity: 'problem', sentence: 'It is gone.', evidence: ['silence'], advice: 'Wait.' }]
    return [await api.ask('POST', '/v1/doctor', { body: { target: 'n2' } }), await api.ask('POST', '/v1/doctor', { body: { whom: 'n2' } })]
  },
  async estimateRtt(api) {
    const unknown = await api.ask('GET', '/v1/rtt?to=n2')
    for (const name of ['n1', 'n2']) api.gossip.coordinates.set(name, { vector: [0], height: 0.001, error: 1, adjustment: 0 })
    return [unknown, await api.ask('GET', '/v1/rtt?from=n1&to=n2'), await api.ask('GET', '/v1/rtt?from=none')]
  },
  sendEvent: async (api) => [
    await api.ask('POST', '/v1/events', { body: { name: 'deploy', text: 'v2', coalesce: true } }),
    await api.ask('POST', '/v1/events', { body: { name: 'deploy', payload: '/wD+', report: true } }),
    await api.ask('POST', '/v1/events', { body: { name: 'deploy', payload: 'no base64' } }),
  ],
  async followEvents(api) {
    const streamed = api.ask('GET', '/v1/events?limit=5')
    await until(() => api.gossip.followers > 0)
    api.gossip.tellMember('joined', 'n1')
    api.gossip.tellMember('failed', 'n2')
    api.gossip.events.call({ name: 'deploy', payload: Buffer.from('v2'), time: 1, canCoalesce: true })
    const error = fail('content-not-found', { id: 'f'.repeat(64), where: 'on any live member' })
    api.gossip.lostEvents.call({ name: 'deploy', time: 2, from: 'n2', bytes: 1_000_000, error })
    api.gossip.incomingQueries.call({ id: 1, name: 'load', payload: Uint8Array.of(0xff), from: 'n2', time: 2, deadlineAt: 3 })
    const answer = await streamed
    assert.equal(answer.lines().length, 6)
    return [answer, await api.ask('GET', '/v1/events?filter=nothing')]
  },
  async query(api) {
    api.gossip.answers.set('n1', Buffer.from('0.5'))
    return [
      await api.ask('POST', '/v1/queries', { body: { name: 'load' } }),
      await api.ask('POST', '/v1/queries?reply=end', { body: { name: 'load', to: 'name=n1' } }),
      await api.ask('POST', '/v1/queries', { body: { name: 'load', to: 'role' } }),
    ]
  },
  setState: async (api) => [
    await api.ask('PUT', '/v1/state/load', { body: { text: '0.5', ttlMs: 1000 } }),
    await api.ask('PUT', '/v1/state/load', { body: { text: 'x'.repeat(600) } }),
  ],
  showState: async (api) => [await api.ask('GET', '/v1/state/n1'), await api.ask('GET', '/v1/state/none')],
  removeState: async (api) => [await api.ask('DELETE', '/v1/state/load')],
  async watchState(api) {
    const streamed = api.ask('GET', '/v1/state?watch=true&limit=2')
    await until(() => api.gossip.followers > 0)
    await api.gossip.setState('load', Uint8Array.of(0xff))
    await api.gossip.removeState('load')
    const answer = await streamed
    assert.equal(answer.lines().length, 3)
    return [answer]
  },
  async createToken(api) {
    const made = await api.ask('POST', '/v1/tokens', { body: { name: 'n3', uses: 1, lifetimeMs: 60_000 } })
    const { command } = made.json() as { command: string }
    assert.match(command, /^echo pc1\.[\w-]{67} \| polycast join \S+:2 --token -$/)
    return [
      made,
      await api.ask('POST', '/v1/tokens', { body: { role: 'deliver', to: 'role=web', destinations: ['/srv/app'] } }),
      await api.ask('POST', '/v1/tokens', { body: { role: 'read', uses: 1 } }),
      await api.ask('POST', '/v1/tokens', { body: { role: 'deliver', to: 'role' } }),
      await api.ask('POST', '/v1/tokens', { body: { name: 'a b' } }),
    ]
  },
  listTokens: async (api) => [await api.ask('GET', '/v1/tokens')],
  async removeToken(api) {
    const { tokens } = (await api.ask('GET', '/v1/tokens')).json() as { tokens: { id: string }[] }
    assert.equal(tokens.length, 2)
    return Promise.all([...tokens.map(({ id }) => id), 'none'].map((id) => api.ask('DELETE', `/v1/tokens/${id}`)))
  },
  revoke: async (api) => [
    await api.ask('POST', '/v1/revocations', { body: { name: 'n2' } }),
    await api.ask('POST', '/v1/revocations', { body: { name: 'n1' } }),
  ],
  listRevocations: async (api) => [await api.ask('GET', '/v1/revocations')],
  removeSeed: async (api) => [await api.ask('DELETE', '/v1/seeds/n1'), await api.ask('DELETE', '/v1/seeds/nobody')],
  addSeed: async (api) => [await api.ask('PUT', '/v1/seeds/n1'), await api.ask('PUT', '/v1/seeds/nobody')],
  rotateAuthority: async (api) => [
    await api.ask('POST', '/v1/authorities', { body: {} }),
    await api.ask('POST', '/v1/authorities', { body: { forget: true } }),
  ],
  showAgent: async (api) => [await api.ask('GET', '/v1/agent')],
  publish: async (api) => [await api.ask('POST', '/v1/topics/a/b?report=true', { text: 'x' }), await api.ask('POST', '/v1/topics/*')],
  subscribe: async (api) => {
    const subscribing = api.ask('GET', '/v1/topics/a/*?from=0&as=n')
    while (!(await api.ask('GET', '/v1/topics')).bytes.includes('"isConnected":true'));
    // The first subscription ends when a second subscriber takes its name.
    await api.askAndLeave('GET', '/v1/topics/a/*?as=n', undefined)
    return [await subscribing, await api.ask('GET', '/v1/topics/a*')]
  },
  listTopics: async (api) => [await api.ask('GET', '/v1/topics')],
  acknowledge: (api) => Promise.all(['n', 'none'].map((name) => api.ask('PUT', `/v1/subscriptions/${name}`, { body: { after: '' } }))),
  forgetSubscription: (api) => Promise.all(['n', 'none'].map((name) => api.ask('DELETE', `/v1/subscriptions/${name}`))),
  clearTopic: async (api) => {
    await api.ask('POST', '/v1/topics/doors?key=front', { text: 'x' })
    return [await api.ask('DELETE', '/v1/retained/doors?key=front'), await api.ask('DELETE', '/v1/retained/none')]
  },
  removeTopic: (api) => Promise.all(['a/b', 'none'].map((topic) => api.ask('DELETE', `/v1/topics/${topic}`))),
  sendStream: async (api) => [
    await api.ask('PUT', '/v1/streams/s', { text: sampleSound(0, 10) }),
    await api.ask('PUT', '/v1/streams/empty'),
  ],
  postStream: async (api) => [
    await api.ask('POST', '/v1/streams/s', { text: sampleSound(0, 10) }),
    await api.ask('POST', '/v1/streams/empty'),
  ],
  listStreams: async (api) => [await api.ask('GET', '/v1/streams')],
  playStream: async (api) => [await api.ask('GET', '/live/s.ts?from=1m'), await api.ask('GET', '/live/s~1.ts')],
  showSupportData: async (api) => [await api.ask('GET', '/v1/support')],
  showStatus: async (api) => [await api.ask('GET', '/v1/status')],
  showRates: async (api) => [await api.ask('GET', '/v1/rates')],
  setRates: async (api) => [
    await api.ask('PUT', '/v1/rates', { body: { upload: '20mbit' } }),
    await api.ask('PUT', '/v1/rates', { body: { upload: '1' } }),
  ],
  explainSpeed: async (api) => [await api.ask('GET', '/v1/why'), await api.ask('GET', '/v1/why?subject=none&kind=member')],
  showDashboard: async (api) => [await api.ask('GET', '/')],
  showDashboardFile: async (api) => [await api.ask('GET', '/dashboard/page.js'), await api.ask('GET', '/dashboard/none')],
  showBoard: async (api) => [await api.ask('GET', '/v1/board?delivery=d-1&node=n2'), await api.ask('GET', '/v1/board?node=')],
  showApi: async (api) => [await api.ask('GET', '/v1/openapi.json')],
  showMetrics: async (api) => [await api.ask('GET', '/metrics')],
  checkHealth: async (api) => [await api.ask('GET', '/healthz')],
  checkReadiness: async (api) => {
    const ready = await api.ask('GET', '/readyz')
    const counted = await Promise.all(['1&other=x', '1000', 'x'].map((members) => api.ask('GET', `/readyz?members=${members}`)))
    assert.deepEqual(
      counted.map(({ status }) => status),
      [200, 503, 400],
    )
    api.isReady = false
    return [ready, ...counted, await api.ask('GET', '/readyz')]
  },
}

test('every operation of the document answers as the document says', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2', 'n3'])
  // Only n1 has the services for images and for seeds. A pull and a new seed wait until each member has answered.
  for (const name of ['n2', 'n3']) api.bed.node(name).handlers.set('seed.copy', () => Promise.resolve(true))
  api.bed.node('n2').handlers.set('images.bring', () => Promise.reject(fail('image-not-found', { name: 'team/app', where: 'here' })))
  const source = await api.bed.file('f', randomBytes(3 * KIB))
  api.bed.cluster.source(URL_A, randomBytes(2 * KIB))
  const { contentId } = await api.bed.of('n1').get({ source: URL_A }).done
  for (const [operationId, call] of Object.entries(CALLS)) {
    const operation = OPERATIONS.find((candidate) => candidate.operationId === operationId)
    assert.ok(operation, `the document has no ${operationId}`)
    const answers = await call(api, { content: contentId, source })
    assert.ok(
      answers.some(({ status }) => status < 300),
      `${operationId} never succeeds`,
    )
    for (const [index, answer] of answers.entries()) checkAnswer(operation, answer, `${operationId}[${index}]`)
  }
  assert.deepEqual(
    OPERATIONS.map(({ operationId }) => operationId).filter((id) => !(id in CALLS)),
    [],
    'every operation is called',
  )
})

test('the document and the table of routes have the same operations, and nothing else answers', async (t) => {
  const listed = (operations: { method: string; path: string }[]): string[] =>
    operations.map(({ method, path }) => `${method} ${path}`).toSorted()
  assert.deepEqual(listed(OPERATIONS), listed([...ROUTES]))
  const api = await TestApi.open(t, ['n1'])
  for (const path of Object.keys(DOCUMENT.paths)) {
    for (const method of ['GET', 'POST', 'PUT', 'DELETE', 'PATCH', 'OPTIONS']) {
      const known = Object.keys(DOCUMENT.paths[path] ?? {}).map((one) => one.toUpperCase())
      if (known.includes(method)) continue
      const answer = await api.ask(method, path.replace(/\{\w+\}/, '00000000'))
      assert.equal(answer.status, 405, `${method} ${path}`)
      assert.deepEqual(
        answer.headers.allow?.split(', ').toSorted(),
        [...known, ...(known.includes('GET') ? ['HEAD'] : [])].toSorted(),
        path,
      )
      assert.equal((answer.json() as { error: { code: string } }).error.code, 'route-not-found')
    }
  }
})

test('every reference in the document resolves, and operation ids are unique', () => {
  const text = JSON.stringify(DOCUMENT)
  for (const [, name] of text.matchAll(/#\/components\/schemas\/(\w+)/g))
    assert.ok(name !== undefined && name in DOCUMENT.components.schemas, name)
  for (const name of Object.keys(DOCUMENT.components.schemas))
    assert.ok(text.includes(`#/components/schemas/${name}"`), `${name} is used by nothing`)
  assert.equal(new Set(OPERATIONS.map(({ operationId }) => operationId)).size, OPERATIONS.length)
  for (const { path, parameters = [] } of OPERATIONS) {
    const named = [...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => name)
    assert.deepEqual(
      parameters.filter((parameter) => parameter.in === 'path').map(({ name }) => name),
      named,
      path,
    )
  }
})

test('lengths and counts in the document are whole numbers, as JSON Schema requires', () => {
  const wrong: string[] = []
  const look = (value: unknown, place: string): void => {
    if (typeof value !== 'object' || value === null) return
    for (const [key, item] of Object.entries(value)) {
      if (
        /^(min|max)(Length|Items|Properties|Contains)$/.test(key) &&
        typeof item === 'number' &&
        !(Number.isSafeInteger(item) && item >= 0)
      )
        wrong.push(`${place}/${key}: ${item}`)
      look(item, `${place}/${key}`)
    }
  }
  look(DOCUMENT, '')
  assert.deepEqual(wrong, [])
})

test('docs/reference/openapi.json matches the generated document', async () => {
  const file = join(import.meta.dirname, '../../../../docs/reference/openapi.json')
  assert.equal(await readFile(file, 'utf8'), `${openapiReference()}\n`, 'write it anew with: npm run docs')
})
