/** The side of an `hf://` order that was asked: it names the source to its owner, who lists and reads it (hub-repositories.ts). */
import { fail } from '../../../base/errors.ts'
import { formatHubUrl, hubNameOf, parseHubLocation } from '../../../transfer/sources/hub/hub-url.ts'
import { renamed, type Opened, type ContentLocator } from '../content-locator.ts'
import type { S3OpenOptions } from '../s3/s3-locator.ts'
import type { UrlSource } from '../source-name.ts'

/**
 * `source` of the result is the source as its owner knows it. The agent has no token of its own: every caller could use it.
 * Errors: hub-…, source-…, usage, rules-unusable, cancelled.
 */
export async function openHub(
  given: UrlSource,
  locator: ContentLocator,
  options: S3OpenOptions,
): Promise<Opened & { readonly source: UrlSource }> {
  const { rules, allowsEmpty = false } = options.choice ?? {}
  if (rules !== undefined) throw fail('usage', { reason: 'The files of an hf:// source are chosen by hub.include and hub.exclude.' })
  const location = parseHubLocation(given.url)
  const endpoint = process.env['HF_ENDPOINT'] ?? ''
  const url = formatHubUrl(location, { ...(endpoint === '' ? {} : { endpoint }), ...given.hub }, allowsEmpty)
  // The order's own key is dropped: the URL has no signature, and other patterns must not share its content.
  const source: UrlSource = { kind: 'url', url, headers: given.headers }
  return { ...renamed(await locator.url(source, options), hubNameOf(location)), source }
}
