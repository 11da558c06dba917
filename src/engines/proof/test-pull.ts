/** The pull of `polycast image check IMAGE`. It removes no image of the user, and moves no tag. */
import { execFile } from 'node:child_process'
import { Draft } from '../draft.ts'
import type { Engine, EngineName, PullCommand } from '../engine.ts'
import { DOCKER_HUB, parseImage, type Image, type Mirror } from '../image-names.ts'
import type { Machine } from '../machine.ts'
import { portOf } from '../mirror-address.ts'
import { askMirror, messageOf, refusalOf, type AskAgent } from './mirror-client.ts'
import { evidenceOf, type Evidence, type Probe } from './pull-evidence.ts'

/** The result of a test pull. */
export interface Pull extends Evidence {
  readonly engine: string
  readonly command: string
  readonly isPulled: boolean
  /**
   * Set if the command was not run; `failure` has the reason. `past-mirror`: the engine has the tag already, and would not get it from the
   * mirror. `undecided`: the check could not find that out.
   */
  readonly skipped?: 'past-mirror' | 'undecided'
  /** The engine's error output. */
  readonly error?: string
  /** The engine's requests to the mirror for this image; undefined if the agent could not tell. */
  readonly requests?: number
  readonly caveat?: string
}

export interface PullOrder {
  readonly machine: Machine
  readonly engine: Engine
  readonly mirror: Mirror
  readonly reference: string
  readonly askAgent: AskAgent
  readonly signal: AbortSignal
}

const PULL_MS = 15 * 60_000
const MAX_OUTPUT_BYTES = 16 * 1024 * 1024
const SHOWN_CHARACTERS = 1000

/** The engines' User-Agent headers. Another client's requests for the same image prove nothing. */
const CLIENTS: Readonly<Record<EngineName, RegExp>> = {
  containerd: /^containerd\//i,
  k3s: /containerd\//i,
  docker: /^(?:docker|moby)\//i,
  podman: /^(?:libpod|podman|containers)\//i,
  crio: /^(?:cri-o|containers)\//i,
}

/** Pulls the image. Undefined if the engine has no program to pull with. */
export async function tryPull(order: PullOrder): Promise<Pull | undefined> {
  const { machine, engine, mirror, askAgent, signal } = order
  const named = parseImage(order.reference)
  const probe: Probe = (request) => askMirror(mirror, request, signal)
  const byName = await engine.pull(new Draft(machine), named)
  if (byName === undefined) return undefined
  const result = (command: PullCommand): Pick<Pull, 'engine' | 'command' | 'caveat'> => ({
    engine: engine.name,
    command: [command.program, ...command.args].join(' '),
    caveat: command.caveat,
  })
  let image: Image
  let from: number
  try {
    const chosen = await withoutStoredTag(order, named, byName, probe)
    if (typeof chosen === 'string') return { ...result(byName), isPulled: false, skipped: 'past-mirror', failure: chosen }
    image = chosen
    from = (await askAgent()).next
  } catch (error) {
    return { ...result(byName), isPulled: false, skipped: 'undecided', failure: messageOf(error) }
  }
  const command = (await engine.pull(new Draft(machine), image)) ?? byName
  const { error } = await run(order, command.program, command.args)
  // This removes only the check's own reference, and its failure does not affect the check.
  if (command.after !== undefined) await run(order, command.program, command.after)
  const pulled = { ...result(command), isPulled: error === undefined, error }
  // registries.conf may replace the beginning of a name.
  const name = hasHostInPath(engine) ? image.repository.split('/').at(-1) : image.repository
  try {
    const noted = await askAgent({ from, containing: `/${name}/` })
    if (!noted.isComplete) return { ...pulled, failure: 'the agent has restarted, or was too busy to remember the pull: try again' }
    const requests = noted.requests.filter(({ port, client }) => port === portOf(mirror) && CLIENTS[engine.name].test(client))
    return { ...pulled, requests: requests.length, ...(await evidenceOf(requests, versionOf(image), probe)) }
  } catch (failure) {
    return { ...pulled, failure: messageOf(failure) }
  }
}

/**
 * A pull would move a tag that the engine has already. Such an image is named by its digest instead. Returns the reason if the tag would
 * not come from the mirror, because a pull by digest proves nothing then.
 */
async function withoutStoredTag(
  order: PullOrder,
  image: Image,
  { program, args, after }: PullCommand,
  probe: Probe,
): Promise<Image | string> {
  const { host, repository, reference } = image
  if (after !== undefined || reference.includes('@')) return image
  const flags = args.slice(0, args.lastIndexOf('pull'))
  const inspect = [program, ...flags].some((word) => word.endsWith('crictl')) ? ['inspecti'] : ['image', 'inspect']
  const stored = await run(order, program, [...flags, ...inspect, reference])
  if (stored.error !== undefined) return image
  const { mirrors } = await order.engine.way(new Draft(order.machine), image)
  if (!mirrors.includes(order.mirror.url)) return `the mirror is not asked for the tag ${versionOf(image)}`
  const answer = await probe({ method: 'GET', target: manifestTarget(order.engine, image) })
  // The tag of a private image cannot be resolved without the engine's login, so the stored digest is taken.
  const digest =
    answer.status === 401 ? /@(sha256:[0-9a-f]{64})"/.exec(stored.output)?.[1] : answer.headers['docker-content-digest']?.toString()
  if (digest !== undefined) return parseImage(`${host}/${repository}@${digest}`)
  if (answer.status === 401) throw new Error('the image is private: check with one that this machine does not have yet')
  return `the mirror did not give the manifest ${versionOf(image)} (${refusalOf(answer)})`
}

/** The request for a manifest, in the engine's form. */
function manifestTarget(engine: Engine, image: Image): string {
  const path = `${image.repository}/manifests/${versionOf(image)}`
  if (hasHostInPath(engine)) return `/v2/${image.host.replace(/:(\d+)$/, '_$1')}/${path}`
  return engine.name === 'docker' && image.host === DOCKER_HUB ? `/v2/${path}` : `/v2/${path}?ns=${encodeURIComponent(image.host)}`
}

function hasHostInPath({ name }: Engine): boolean {
  return name === 'podman' || name === 'crio'
}

/** The digest of an image, or else its tag. */
function versionOf({ reference }: Image): string {
  return reference.slice(reference.lastIndexOf(reference.includes('@') ? '@' : ':') + 1)
}

/** Runs a program to its end. `error` is its error output if it failed. */
function run({ machine, signal }: PullOrder, name: string, words: readonly string[]): Promise<{ output: string; error?: string }> {
  const [program, ...args] = machine.command(name, words)
  return new Promise((resolve) => {
    execFile(program, args, { timeout: PULL_MS, maxBuffer: MAX_OUTPUT_BYTES, signal }, (error, output, said) => {
      resolve(error === null ? { output } : { output, error: (said.trim() || error.message).slice(-SHOWN_CHARACTERS) })
    })
  })
}
