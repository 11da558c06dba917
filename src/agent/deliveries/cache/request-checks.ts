/** Tells downloads from all other requests (docs/specs/20-cache.md §1). */
import { refused, type CacheTarget } from './cache-target.ts'
import { isHubLogin, isHubQuery, isXetRoute } from './hub.ts'

const NPM_AUDIT = /\/-\/npm\/v1\/security\/(?:advisories\/bulk|audits(?:\/quick)?)$/

/** Errors: cache-refused. */
export function requireDownload(method: string, { url, index }: CacheTarget): void {
  const isQuery = method === 'POST' && index === undefined && (isHubQuery(url) || isHubLogin(url) || NPM_AUDIT.test(url.pathname))
  if (method !== 'GET' && method !== 'HEAD' && !isQuery) throw refused(url, `${method} is no download`)
  if (isXetRoute(url)) throw refused(url, 'Xet would take the download past the cluster; set HF_HUB_DISABLE_XET=1')
}
