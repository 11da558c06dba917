/** The advice at the end of a delivery over ssh. */
import type { ErrorBody } from '../../system/errors.ts'
import type { DeliveryInfo } from '../../agent/deliveries/orders/delivery-info.ts'
import { appendTo } from '../../core/lib/multimaps.ts'
import type { SitePlace } from '../../ssh/host/peer-port.ts'
import { formatBytes, formatLines } from '../terminal/formatting.ts'
import { namesText } from '../terminal/outcome-view.ts'
import { hasSshAdvice } from './ssh-advice.ts'

/** The errors whose usual advice also applies over ssh. */
const ADVISED = /^(?:ssh-.*|host-unfit|deploy-overlapped|dest-missing-directory|dest-exists-as-directory)$/

/** Returns the advice for each kind of failure, and a note on how much an open port between the relayed hosts would save. */
export function closingNotes({ members }: DeliveryInfo, sites: ReadonlyMap<string, SitePlace>): string {
  const cures = new Map<string, string[]>()
  const bySite = new Map<string, number[]>()
  for (const { name, receipt } of members) {
    const cure = receipt?.error && cureOf(receipt.error)
    if (cure !== undefined) appendTo(cures, cure, name)
    if (receipt !== undefined && receipt.receivedBytes > 0 && sites.has(name))
      appendTo(bySite, sites.get(name)!.site, receipt.receivedBytes)
  }
  const lines = [...cures].map(([cure, names]) => `  ${namesText(names)}: ${cure}`)
  const copies = [...bySite.values()].map((bytes) => Math.max(...bytes))
  if (copies.length < 2) return formatLines(lines)
  const alone = [...sites].flatMap(([name, { site, address }]) => (address === undefined && bySite.has(site) ? name : []))
  const cause =
    alone.length > 0 ? `No other host could connect to ${namesText(alone)}` : 'The hosts form groups that cannot connect to each other'
  const [sent, least] = [copies.reduce((sum, bytes) => sum + bytes), Math.max(...copies)].map(formatBytes)
  return formatLines([
    ...lines,
    `polycast: ${cause}, so ${copies.length} copies went through ssh.`,
    `  With one TCP port open between the hosts and named by --relay-port, this machine would send ${least} instead of ${sent}.`,
  ])
}

function cureOf({ code, advice, params }: ErrorBody): string | undefined {
  // A hook's name is its flag and the hash of its command.
  const [, flag] = (code === 'hook-failed' && /^(before|once|check|then)-/.exec(String(params['name']))) || []
  if (flag === undefined) return ADVISED.test(code) || hasSshAdvice(code) ? advice : undefined
  const isLate = String(params['problem']).startsWith('ran longer')
  return `${params['name']} is the command of --${flag}.${isLate ? ' --hook-timeout allows it more time.' : ''}`
}
