/** Adapts the agent's membership, supply and table of errors to the options of a `Coordinator`. */
import type { CoordinatorOptions } from '../../../../core/delivery/coordinator/coordinator-types.ts'
import { PolycastError, serialiseError } from '../../../../system/errors.ts'
import type { Inventory } from '../../../cluster/inventory/inventory.ts'
import type { Node } from '../../../cluster/node/node.ts'
import { isReceiver, namesOf, parseSelector } from '../../../cluster/membership/selector.ts'
import type { OrderRecord } from '../ledger/ledger-records.ts'
import type { SupplyLine } from './supply-line.ts'
import { outboundAddress } from '../../../../core/lib/outbound-address.ts'

interface Parts extends Pick<Node, 'calls' | 'time' | 'isTemporary'> {
  readonly graceMs: number
  readonly inventory: Pick<Inventory, 'isDoubted'>
}

export function coordinatorOptions(
  { calls, time, graceMs, isTemporary, inventory }: Parts,
  order: OrderRecord,
  supply: SupplyLine,
  isNew: boolean,
): CoordinatorOptions {
  const selector = parseSelector(order.selector)
  const named = new Set(namesOf(selector))
  return {
    order,
    isNew,
    graceMs,
    selfName: calls.selfName,
    random: { float: Math.random },
    describe: ({ code, params }) => serialiseError(new PolycastError(code, params)),
    clockAt: (now) => time.clockAt(now),
    members: {
      get(name) {
        const member = calls.member(name)
        // The inventory has added this machine, which has been off for longer than gossip remembers.
        if (member === undefined && !named.has(name)) return { status: 'dead', address: outboundAddress(name) }
        return (
          member && {
            status: member.status,
            isStopped: member.isStopped === true || inventory.isDoubted(name),
            isSeed: member.isSeed,
            address: calls.addressOf(member),
            loss: member.loss,
            isAwaited: member.isAwaited,
          }
        )
      },
      live: () => calls.live().map(({ name }) => name),
      isSelected: (name) =>
        name !== order.leftOut && isReceiver(selector, calls.member(name)!, order.lead?.origin ?? calls.selfName, order.here),
      // Over ssh, the operator has listed every host.
      isNamed: (name) => named.has(name) || isTemporary === true,
      goneForMs: (name) => (named.has(name) || order.requiresAll === true ? 0 : calls.goneForMs(name)),
    },
    supply: {
      state: () => (supply.current instanceof Error ? serialiseError(supply.current) : supply.current === undefined ? 'opening' : 'open'),
      isRenewable: () => supply.isRenewable,
      trackerAddress: () => order.ticket.trackers[0],
      sentBytes: () => supply.sentBytes,
    },
  }
}
