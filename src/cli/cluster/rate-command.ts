/** `polycast rate`: how much a node may send and take. */
import type { RatesChange } from '../../agent/api/http/schemas/schemas.ts'
import type { Context } from '../client/context.ts'
import { bytesPerSecond } from '../arguments/duration.ts'
import { formatBytes, formatLinkRate } from '../terminal/formatting.ts'

/** Shows the limits, after it has changed those that are given. */
export async function rate(context: Context, { upload, download }: RatesChange): Promise<void> {
  if (upload !== undefined) await bytesPerSecond('--upload', upload)
  if (download !== undefined) await bytesPerSecond('--download', download)
  const isChange = upload !== undefined || download !== undefined
  const rates = await (isChange ? context.api.json('PUT /v1/rates', { body: { upload, download } }) : context.api.json('GET /v1/rates'))
  context.report(rates, () => `upload    ${limitText(rates.upload)}\ndownload  ${limitText(rates.download)}\n`)
}

function limitText(bytesPerSec: number): string {
  return bytesPerSec === 0 ? 'no limit' : `${formatLinkRate(bytesPerSec)} (${formatBytes(bytesPerSec)}/s)`
}
