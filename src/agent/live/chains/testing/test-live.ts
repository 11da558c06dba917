/** Topics and streams of a node that is alone, on a real data plane, for tests of the HTTP API. */
import { systemClock } from '../../../../system/time/clock.ts'
import type { Calls } from '../../../cluster/calls/member-calls.ts'
import { realPlane } from '../../../transfer/data-plane/testing/real-plane.ts'
import { ChainGossip } from '../../../cluster/gossip/chain-gossip.ts'
import { LiveService, type Live } from '../../loading/live-service.ts'

/** Returns a function that starts topics and streams on its first call. They end with the test. */
export function testLive(t: { after: (clean: () => Promise<void>) => void }, calls: Calls, dataDirectory: string): () => Promise<Live> {
  let opening: Promise<Live> | undefined
  const open = async (): Promise<Live> => {
    t.after(() => service.close())
    const plane = await realPlane(t, calls.selfName)
    const gossip: ChainGossip = new ChainGossip({
      set: async (key, value) => void gossip.take({ node: calls.selfName, key, value }),
      notify: () => Promise.resolve(),
    })
    const quiet = (): void => undefined
    const log = { debug: quiet, info: quiet, warn: quiet, error: quiet }
    const node = { live: plane.live, gossip, calls, log, clock: systemClock, time: systemClock, boot: 'test' }
    const service = new LiveService({ ...node, dataDirectory, topicKeepMs: 60_000, keepBytes: 2 ** 30 })
    await service.start()
    return service.open()
  }
  return () => (opening ??= open())
}
