import assert from 'node:assert/strict'
import test from 'node:test'
import { SupplyLine } from './supply-line.ts'
import type { Supply } from './ticket-supplier.ts'

type Listener = (progress: { sentBytes: number; peers: [] }) => void

function open(): { line: SupplyLine; use: (swarmId: string) => Listener } {
  const watched: { swarmId: string; listener: Listener; isOn: boolean }[] = []
  const dataPlane = {
    watchSwarm(swarmId: string, listener: Listener) {
      const watch = { swarmId, listener, isOn: true }
      watched.push(watch)
      return () => void (watch.isOn = false)
    },
  }
  const parts = { dataPlane, rates: { begin: () => () => undefined } } as unknown as ConstructorParameters<typeof SupplyLine>[0]
  const delivery = {
    order: { attempt: 0 },
    signal: new AbortController().signal,
    progress: () => undefined,
  } as unknown as ConstructorParameters<typeof SupplyLine>[1]
  const line = new SupplyLine(parts, delivery)
  return {
    line,
    use(swarmId) {
      line.use({ ticket: { swarmId, trackers: [], name: 'f' }, isTracker: true, sealed: new Promise(() => undefined) } as unknown as Supply)
      assert.deepEqual(
        watched.filter(({ isOn }) => isOn).map((watch) => watch.swarmId),
        [swarmId],
        'one swarm is watched at a time',
      )
      return watched.at(-1)!.listener
    },
  }
}

test('sent bytes are counted once across renewals of the supply and restarts of the session', () => {
  const { line, use } = open()
  const first = use('aa')
  first({ sentBytes: 400, peers: [] })
  first({ sentBytes: 1000, peers: [] })
  assert.equal(line.sentBytes, 1000)
  const renewed = use('aa')
  assert.equal(line.sentBytes, 1000)
  renewed({ sentBytes: 1000, peers: [] })
  assert.equal(line.sentBytes, 1000, 'the session is the one that was there before')
  renewed({ sentBytes: 100, peers: [] })
  assert.equal(line.sentBytes, 1100, 'it has begun anew')
  const other = use('bb')
  other({ sentBytes: 50, peers: [] })
  assert.equal(line.sentBytes, 1150, 'the content is another one')
  other({ sentBytes: 70, peers: [] })
  assert.equal(line.sentBytes, 1170)
})

test('a new ticket and its attempt change together, and are offered once they are recorded', async () => {
  const supplyOf = (swarmId: string): Supply =>
    ({ ticket: { swarmId, trackers: [], name: 'f' }, isTracker: false, sealed: new Promise(() => undefined) }) as unknown as Supply
  const order = { id: 'd', attempt: 0 }
  let endWriting = (): void => undefined
  const parts = {
    rates: { begin: () => () => undefined },
    clock: { now: () => 0, schedule: (_ms: number, wake: () => void) => (queueMicrotask(wake), () => undefined) },
    ticketSupplier: { renew: () => Promise.resolve(supplyOf('bb')) },
    ledger: {
      record: ({ attempt }: { attempt: number }) => {
        order.attempt = attempt
        return new Promise<void>((resolve) => (endWriting = resolve))
      },
    },
  } as unknown as ConstructorParameters<typeof SupplyLine>[0]
  let renewals = 0
  const delivery = { order, signal: new AbortController().signal, renewed: () => renewals++ } as unknown as ConstructorParameters<
    typeof SupplyLine
  >[1]
  const line = new SupplyLine(parts, delivery)
  line.use(supplyOf('aa'))
  const renewal = line.renew()
  while (order.attempt === 0) await new Promise((resolve) => setImmediate(resolve))
  assert.equal((line.current as Supply).ticket.swarmId, 'bb')
  let isWritten = false
  void line.written.then(() => (isWritten = true))
  await new Promise((resolve) => setImmediate(resolve))
  assert.equal(isWritten, false)
  endWriting()
  await renewal
  assert.equal(isWritten, true)
  assert.equal(renewals, 1, 'all receivers get the ticket of another swarm, and not only those that have stalled')
})
