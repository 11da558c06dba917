/**
 * Lists one commit of an `hf://` source with the caller's token. The agent has no token of its own: every caller could use it.
 *
 * The version is a hash of the listing, so a commit that changes none of the chosen files costs only the listing. All versions of one
 * repository are a family, whose files are read from the hub only once.
 */
import { createHash } from 'node:crypto'
import { fail } from '../../../../system/errors.ts'
import { FAMILY_DIGITS, type Lister, type ListerHost } from '../kinds/listed-source.ts'
import { markOf } from '../s3/prefix-tree.ts'
import { HubApi } from './hub-api.ts'
import { listHub, type HubListing } from './hub-listing.ts'
import { formatHubUrl, hubNameOf, parseHubLocation, parseHubUrl, showHubLocation, type HubSource } from './hub-url.ts'

/** Errors of its methods: hub-…, source-…, usage, rules-unusable, cancelled. */
export function hubLister({ http, closing, log }: ListerHost): Lister {
  return {
    async open({ url: given, headers, hub }, { choice: { rules, allowsEmpty = false } = {}, openAtOwner }) {
      if (rules !== undefined) throw fail('usage', { reason: 'The files of an hf:// source are chosen by hub.include and hub.exclude.' })
      const location = parseHubLocation(given)
      const endpoint = hub?.endpoint ?? (process.env['HF_ENDPOINT'] || undefined)
      const url = formatHubUrl(location, { ...hub, endpoint }, allowsEmpty)
      // The order's own key is dropped: the URL has no signature, and other patterns must not share its content.
      return openAtOwner({ kind: 'url', url, headers }, hubNameOf(location))
    },

    async list({ url, headers, memberSources }, held, isFresh) {
      const source = parseHubUrl(url)
      const api = new HubApi(source, { ...http, headers, memberSources }, closing)
      const listed = await listHub(api, source).finally(() => api.close())
      const { commit, tree, files, warnings, rules } = listed
      const version = versionOf(source, listed)
      if (version === held) return { warnings, rules }
      log.info({ source: showHubLocation(source), commit, files: files.length }, 'listed a commit of the hub')
      const location = showHubLocation({ ...source, revision: commit, path: '' })
      const listing = {
        name: hubNameOf(source),
        location,
        at: api.filesUrl(commit),
        tree,
        files,
        version,
        hasDigests: true,
        hasFamily: !isFresh,
      }
      return { warnings, rules, input: { url: showHubLocation(source), headers, listing } }
    },
  }
}

/** The endpoint is part of the family. Otherwise a caller's own hub could name a gated file's hash, and get it from the store. */
function versionOf({ endpoint, kind, repository }: HubSource, { tree, files }: HubListing): string {
  const family = createHash('sha256').update(`${endpoint} ${kind} ${repository}`).digest('hex')
  const listing = createHash('sha256').update(tree)
  for (const file of files) listing.update(markOf(file))
  return family.slice(0, FAMILY_DIGITS) + listing.digest('hex').slice(FAMILY_DIGITS)
}
