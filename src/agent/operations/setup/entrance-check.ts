/** Tries the addresses and the proxy that `polycast up` is given on an outbound member. A standing link would hide a mistake in them. */
import { formatAddress } from '../../../system/network/addresses.ts'
import { requestIntroduction, type Introduction, type SwarmPlace } from '../../credentials/certificates/join-client.ts'
import type { TrustMaterial } from '../../credentials/certificates/material.ts'
import { readOutboundMark } from '../../credentials/certificates/outbound-mark.ts'
import { readMaterial } from '../../credentials/certificates/read-material.ts'
import { allSeedPlaces } from '../../credentials/certificates/seed-places.ts'
import { TrustFiles } from '../../credentials/certificates/trust-files.ts'
import { asPolycastError } from '../../../system/errors.ts'
import type { AgentConfig } from '../config/options.ts'
import { givenPlaces } from './cluster-choice.ts'
import type { Operator, UpWish } from './operator.ts'
import { hasOtherProxy, openWayOut, proxiesOfAgent, proxiesOfCommand, type WayOut } from './way-out.ts'

/** The most addresses whose failure a warning explains. */
const MAX_NAMED = 3

/**
 * Opens the command's way to the seeds. If the command has another proxy than the stored one, and no seed answers with it, the stored proxy
 * stays in use. So a mistyped password does not cut the machine off. Errors: usage.
 */
export async function chooseWayOut(config: AgentConfig, wish: UpWish, { tell, signal }: Operator): Promise<WayOut> {
  const { dataDirectory, caFile } = config
  // Trust files that this user may not read, or that are damaged, are reported later by `findStanding`.
  const mark = await readOutboundMark(dataDirectory).catch(() => undefined)
  const wanted = openWayOut(proxiesOfCommand(config, mark, process.env), caFile)
  // The stored proxy has no effect beside the option https-proxy, or on a member that stops being outbound.
  if (mark === undefined || mark.proxy === '' || config.httpsProxy !== '' || wish.outbound === false) return wanted
  const material = hasOtherProxy(mark, wanted) ? await readMaterial(dataDirectory).catch(() => undefined) : undefined
  if (material === undefined) return wanted
  const failures = await failuresIfAllFail(await entrancesOf(dataDirectory, wish), material, signal)
  signal.throwIfAborted()
  if (failures.length === 0) return wanted
  tell('No seed answers with the new proxy settings, so the earlier ones are kept.')
  for (const failure of failures.slice(0, MAX_NAMED)) tell(`  ${failure}`)
  return openWayOut(proxiesOfAgent(config, mark, process.env), caFile)
}

/** A warning for each address at which no member of this cluster answers. */
export async function checkEntrances({ dataDirectory }: AgentConfig, places: readonly SwarmPlace[]): Promise<string[]> {
  const material = (await readMaterial(dataDirectory))!
  const reasonOfRefusal = ({ itsFault }: Introduction): string | undefined => itsFault?.message.replace(/\.$/, '')
  const reasons = await Promise.all(places.map((place) => requestIntroduction(place, material).then(reasonOfRefusal, reasonOf)))
  return places.flatMap(({ host, port }, at) =>
    reasons[at] === undefined
      ? []
      : `No seed of this cluster answers at ${formatAddress(host, port)}: ${reasons[at]}. Check --join. Earlier addresses are kept.`,
  )
}

/** The addresses of `--join`, then those that were given earlier, then the seeds' own. */
async function entrancesOf(dataDirectory: string, wish: UpWish): Promise<SwarmPlace[]> {
  const stored = (await allSeedPlaces(new TrustFiles(dataDirectory))).toSorted((a, b) => Number(!a.isGiven) - Number(!b.isGiven))
  const places = [...givenPlaces(wish), ...stored.map(({ host, swarmPort: port }) => ({ host, port }))]
  return [...new Map(places.map((place) => [formatAddress(place.host, place.port), place])).values()]
}

/** Tries all addresses at once. Returns nothing as soon as an agent answers at one, and otherwise each address with its reason. */
async function failuresIfAllFail(places: readonly SwarmPlace[], material: TrustMaterial, signal: AbortSignal): Promise<string[]> {
  const answered = new AbortController()
  const failures = await Promise.all(
    places.map((place) =>
      requestIntroduction(place, material, AbortSignal.any([signal, answered.signal])).then(
        () => (answered.abort(), ''),
        (error: unknown) => `${formatAddress(place.host, place.port)}: ${reasonOf(error)}`,
      ),
    ),
  )
  return answered.signal.aborted ? [] : failures
}

function reasonOf(raw: unknown): string {
  const { code, params, message } = asPolycastError(raw)
  return code === 'seed-unreachable' ? String(params['reason']) : message
}
