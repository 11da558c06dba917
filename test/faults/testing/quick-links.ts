/** Bundled with an agent (`programWith`), it makes links count as quick and cores as free. So a busy machine gets lanes too. */
import { isMainThread } from 'node:worker_threads'

if (!isMainThread) void hideBusyTimes()

async function hideBusyTimes(): Promise<void> {
  const { Link } = await import('#src/agent/transfer/data-plane/links/link.js')
  const { SessionLanes } = await import('#src/agent/transfer/data-plane/lanes/session-lanes.js')
  Object.defineProperty(SessionLanes.prototype, 'wouldPay', { value: true })
  // oxlint-disable-next-line typescript/unbound-method -- it is called with its object below
  const { onAcknowledged } = Link.prototype
  Link.prototype.onAcknowledged = function (bytes, _busyMs, now): void {
    onAcknowledged.call(this, bytes, 0, now)
  }
}
