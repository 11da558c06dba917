/** Connects a seed's decisions about names (machine-names.ts) to gossip, the data plane and the other members. */
import type { CodedLog } from '../../monitoring/coded-log.ts'
import { asPolycastError } from '../../../system/errors.ts'
import type { Clock } from '../../../system/time/clock.ts'
import { within } from '../../../system/waiting.ts'
import type { Calls } from '../../cluster/calls/member-calls.ts'
import type { GossipClient } from '../../cluster/gossip/gossip-client.ts'
import type { AgentDataPlane } from '../../transfer/data-plane/data-plane-client.ts'
import { addRevocations } from '../../credentials/certificates/cluster-state.ts'
import { replacement } from '../../credentials/certificates/revocations.ts'
import type { CertificateRenewer } from './certificate-renewer.ts'
import type { Fleet, MachineNames } from './machine-names.ts'
import { TRUST_GROUPS } from './trust-messages.ts'
import { swarmAddressOf } from '../../cluster/membership/member.ts'

export interface LiveFleetParts {
  readonly renewer: Pick<CertificateRenewer, 'issuer' | 'apply' | 'spreader'>
  readonly gossip: Pick<GossipClient, 'forget' | 'goneForMs' | 'members' | 'onMemberEvent' | 'onPrune'>
  readonly dataPlane: Pick<AgentDataPlane, 'tryPort'>
  readonly calls: Pick<Calls, 'call' | 'handle' | 'member' | 'live' | 'selfName'>
  readonly clock: Clock
  readonly log: Pick<CodedLog, 'debug' | 'info'>
}

/** The longest wait for another member during a join, which may take 5 s in all. */
const PATIENCE_MS = 1000

export class LiveFleet implements Fleet {
  readonly #parts: LiveFleetParts
  /** The replacements that wait for the next round of telling, by name. */
  readonly #untold = new Map<string, number>()
  #telling: Promise<void> = Promise.resolve()

  constructor(parts: LiveFleetParts) {
    this.#parts = parts
  }

  get selfName(): string {
    return this.#parts.calls.selfName
  }

  /** Starts to answer other seeds, and to tell `names` of members that come back, or that this seed prunes. */
  serve(names: MachineNames): void {
    const { calls, gossip, clock, renewer, log } = this.#parts
    calls.handle(TRUST_GROUPS, async () => true)
    const note = (member: string, work: Promise<void>): void =>
      void work.catch((error: unknown) => log.debug({ member, reason: asPolycastError(error).message }, 'a change of a name is not noted'))
    const notePruned = async (name: string): Promise<void> => {
      const now = clock.now()
      if (await renewer.issuer.isSeed()) await names.notePruned(name, now)
    }
    gossip.onPrune((name) => note(name, notePruned(name)))
    gossip.onMemberEvent(({ change, member: { name } }) => {
      if (change === 'joined') note(name, names.noteJoined(name))
    })
  }

  member(name: string): ReturnType<Fleet['member']> {
    const { gossip, clock } = this.#parts
    const member = gossip.members().find((one) => one.name === name)
    return member && { status: member.status, changedAt: clock.now() - gossip.goneForMs(name) }
  }

  async isAnswering(name: string): Promise<boolean> {
    const { calls, dataPlane } = this.#parts
    const member = calls.member(name)
    if (member === undefined) return false
    return (await dataPlane.tryPort(swarmAddressOf(member), name, PATIENCE_MS)).result === 'answered'
  }

  async replace(name: string, at: number): Promise<void> {
    const { renewer, gossip, calls, clock, log } = this.#parts
    const { issuer } = renewer
    await issuer.inTurn(async () => {
      if (await addRevocations(issuer.files, replacement(name, at))) await renewer.apply()
    })
    log.info({ member: name }, 'a new machine has taken the name of an earlier one, whose certificate has ended')
    if (calls.member(name)?.isStopped === true) await gossip.forget(name, { isPrune: false }).catch(() => undefined) // It is not listed any more.
    // One round runs at a time, so machines that are replaced together cost few calls to each member.
    if (this.#untold.size === 0) this.#telling = this.#telling.then(() => this.#tell())
    this.#untold.set(name, at)
    await within(clock, PATIENCE_MS, this.#telling)
  }

  /** Never rejects: a member that is not told learns of the replacements when it next asks a seed. */
  async #tell(): Promise<void> {
    const { renewer, calls, log } = this.#parts
    const untold = new Map(this.#untold)
    this.#untold.clear()
    try {
      // Members add revocations to those that they have, so the new lines are enough.
      const revocations = [...untold].flatMap(([name, at]) => replacement(name, at))
      const signed = await renewer.issuer.signedState((state) => ({ ...state, revocations }))
      const members = calls.live().filter(({ name, swarmPort }) => swarmPort > 0 && !untold.has(name))
      await renewer.spreader.announce(
        signed,
        members.map(({ name }) => name),
      )
    } catch (error) {
      log.debug({ reason: asPolycastError(error).message }, 'the members were not told that a name has passed on')
    }
  }
}
