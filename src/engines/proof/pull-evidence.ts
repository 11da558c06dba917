/** Decides by the mirror's answers whether a pull came through it (docs/specs/12-images.md §8). */
import type { NotedRequest } from '../../core/lib/mirror/mirror-requests.ts'
import { asRecord } from '../../core/lib/unknown-values.ts'
import { messageOf, refusalOf, type MirrorAnswer } from './mirror-client.ts'

/** Sends a request of the check to the mirror. */
export type Probe = (request: Pick<NotedRequest, 'method' | 'target' | 'engine'>) => Promise<MirrorAnswer>

export interface Evidence {
  /** The reason why the pull does not count; undefined if it came through the mirror. */
  readonly failure?: string
  /** The engine had the layers already, so the check has read one itself. */
  readonly wasStored?: true
}

interface Asked extends NotedRequest {
  readonly kind: string
  readonly reference: string
}

const TARGET = /\/(manifests|blobs)\/([^/?]+)(?=\?|$)/
/** A full pull fetches at least two blobs: the image's configuration and one layer. */
const MIN_BLOBS = 2
/** An index may list another index. */
const MAX_INDEX_DEPTH = 4

/** `requests` are the engine's during its pull, and `version` is the tag or digest that it pulled. Never rejects. */
export async function evidenceOf(requests: readonly NotedRequest[], version: string, probe: Probe): Promise<Evidence> {
  const asked = requests.flatMap((request): Asked[] => {
    const [, kind, written = ''] = TARGET.exec(request.target) ?? []
    const reference = written.replace(/%3A/i, ':')
    // Engines also look for tags that need not exist, such as those of signatures.
    return kind !== undefined && (reference === version || reference.includes(':')) ? [{ ...request, kind, reference }] : []
  })
  const served = asked.filter(({ status }) => status === 200 || status === 206)
  const isMadeUpFor = ({ kind, reference, method }: Asked): boolean =>
    served.some((one) => one.kind === kind && one.reference === reference && (one.method === method || one.method === 'GET'))
  const failed = asked.findLast((one) => !isMadeUpFor(one))
  if (failed !== undefined) return { failure: await explain(failed, probe) }
  const manifest = served.findLast(({ kind }) => kind === 'manifests')
  if (manifest === undefined || !served.some(({ reference }) => reference === version)) return { failure: 'the mirror was not asked' }
  const blobs = new Set(served.filter(({ kind, method }) => kind === 'blobs' && method === 'GET').map(({ reference }) => reference))
  if (blobs.size >= MIN_BLOBS) return {}
  try {
    await readBlobs(manifest, probe)
    return { wasStored: true }
  } catch (error) {
    return { failure: `the engine fetched no layer from the mirror, and the check could not either (${messageOf(error)})` }
  }
}

/** Describes a failed request. The agent records only the status, so the request is sent again to get the mirror's error message. */
async function explain(failed: Asked, probe: Probe): Promise<string> {
  const { kind, reference, status } = failed
  const what = `the ${kind === 'blobs' ? 'blob' : 'manifest'} ${reference}`
  if (status === undefined) return `the mirror's answer for ${what} broke off`
  // If the second request gets no answer, only the status is reported.
  const again = await probe({ ...failed, method: 'GET' }).catch(() => undefined)
  return `the mirror did not give ${what} (${again?.status === status ? refusalOf(again) : `HTTP ${status}`})`
}

/** Reads the configuration and the smallest layer of an image, at the path that the engine has used. */
async function readBlobs(manifest: Asked, probe: Probe): Promise<void> {
  const read = async (path: string): Promise<MirrorAnswer['document']> => {
    const answer = await probe({ ...manifest, method: 'GET', target: manifest.target.replace(TARGET, () => `/${path}`) })
    if (answer.status === 401) throw new Error('the image is private: check with one that this machine does not have yet')
    if (answer.status !== 200) throw new Error(refusalOf(answer))
    return answer.document
  }
  let document = await read(`manifests/${manifest.reference}`)
  for (let depth = 0; depth < MAX_INDEX_DEPTH && document['manifests'] !== undefined; depth++) {
    const entries = descriptorsIn(document['manifests'])
    const architecture = process.arch === 'x64' ? 'amd64' : process.arch
    const entry = entries.find(({ platform }) => asRecord(platform)['architecture'] === architecture) ?? entries[0]
    document = entry === undefined ? {} : await read(`manifests/${String(entry['digest'])}`)
  }
  // Foreign layers are skipped, because they are downloaded from their own URLs.
  const layers = descriptorsIn(document['layers']).filter(({ urls }) => urls === undefined)
  const smallest = layers.toSorted((a, b) => Number(a['size']) - Number(b['size'])).slice(0, 1)
  const blobs = [...descriptorsIn([document['config']]), ...smallest]
  if (blobs.length === 0) throw new Error('its manifest lists no blob')
  for (const { digest } of blobs) await read(`blobs/${String(digest)}`)
}

function descriptorsIn(list: unknown): Readonly<Record<string, unknown>>[] {
  return (Array.isArray(list) ? list : []).map(asRecord).filter(({ digest }) => typeof digest === 'string')
}
