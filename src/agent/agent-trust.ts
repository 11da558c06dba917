/** The parts of an agent that has a certificate: it asks API clients for tokens, checks the signatures of orders, and renews itself. */
import { AgentAccess } from './security/access/agent-access.ts'
import { apiTokenFile, dropDamagedToken, makeApiToken } from './security/access/api-token.ts'
import { isLoopback, isUnspecified } from '../system/network/addresses.ts'
import { systemClock } from '../system/time/clock.ts'
import { keepMemoryFromCoreFiles } from './operations/startup/core-files.ts'
import type { AgentDataPlane } from './transfer/data-plane/data-plane-client.ts'
import { fail } from '../system/errors.ts'
import type { GossipClient } from './cluster/gossip/gossip-client.ts'
import type { TrustMaterial } from './credentials/certificates/material.ts'
import { fixedTags, hasSeedRole, ownLimits } from './credentials/certificates/peer-check.ts'
import type { LimitedMember } from './credentials/rights/member-limits.ts'
import type { Tokens } from './security/trust/tokens.ts'
import type { CertificateRenewer } from './security/trust/certificate-renewer.ts'
import type { TrustOffice } from './security/trust/trust-office.ts'
import type { Node } from './cluster/node/node.ts'
import type { AgentContext } from './agent-context.ts'
import { unusedClusterKeys } from './operations/startup/directory-checks.ts'

/** Every agent with an API has its token, also one without a certificate. Errors: data-dir-unusable. */
export async function prepareApiToken({ config: { dataDirectory }, log, temporary }: AgentContext): Promise<void> {
  if (await dropDamagedToken(dataDirectory))
    log('agent').warn({ logCode: 'state-damaged', path: apiTokenFile(dataDirectory) }, 'the token was damaged, and is made anew')
  if (temporary?.host === undefined) await makeApiToken(dataDirectory, { isDurable: temporary === undefined })
}

export async function openAccess(context: AgentContext, material: TrustMaterial): Promise<AgentAccess> {
  const { dataDirectory } = context.config
  if (!(await keepMemoryFromCoreFiles()))
    context.log('agent').warn({ logCode: 'core-files-allowed' }, 'a core file of this agent would hold its keys; ulimit -c 0 prevents one')
  const { host } = context.temporary ?? {}
  if (context.config.isSeed !== hasSeedRole(material))
    context
      .log('agent')
      .warn(
        { logCode: 'seed-option-ignored', isSeed: hasSeedRole(material) },
        'in a secured cluster no option or tag decides whether a machine is a seed; use polycast seed add or remove',
      )
  const takesFromMembers = (): boolean => context.config.ordersFrom === 'members'
  const takesEventsFromMembers = (): boolean => context.config.eventsFrom === 'members'
  return new AgentAccess(dataDirectory, material, {
    now: () => Date.now() + (host?.clockOffsetMs ?? 0),
    takesFromMembers,
    takesEventsFromMembers,
  })
}

/** Returns the configured key file. If there is none, a secured node falls back to the file of its API token. */
export function orApiToken({ config }: AgentContext, access: AgentAccess | undefined, keyFile: string): string {
  return keyFile === '' && access !== undefined ? apiTokenFile(config.dataDirectory) : keyFile
}

export interface TrustParts {
  readonly access: AgentAccess
  readonly dataPlane: AgentDataPlane
  readonly gossip: GossipClient
  readonly node: Node
  readonly onSeedRole: (isSeed: boolean) => Promise<void>
  /** Called on a limited member with the tags of each new certificate. */
  readonly onGivenTags: (tags: Readonly<Record<string, string>>) => void
}

export class AgentTrust {
  readonly renewer: CertificateRenewer
  readonly #context: AgentContext
  readonly #parts: TrustParts
  #tokens: Promise<Tokens> | undefined

  private constructor(context: AgentContext, parts: TrustParts, renewer: CertificateRenewer) {
    this.#context = context
    this.#parts = parts
    this.renewer = renewer
  }

  static async open(context: AgentContext, parts: TrustParts): Promise<AgentTrust> {
    const {
      access,
      dataPlane,
      gossip,
      node: { calls },
      onSeedRole,
    } = parts
    const [{ CertificateRenewer }, { serveReachTrials }, { serveClock, lacksClock }, { serveSigningKeys, tellSigningKey }] =
      await Promise.all([
        import('./security/trust/certificate-renewer.ts'),
        import('./security/trust/reach-trial.ts'),
        import('./security/trust/member-clocks.ts'),
        import('./security/trust/signing-keys.ts'),
      ])
    serveReachTrials(calls, gossip, dataPlane)
    access.events.askTime = serveClock(calls, systemClock)
    access.events.askIsOld = (name) => lacksClock(calls, name)
    calls.handleOnceLoaded(['seed.steer'], async () => {
      const { serveSteering } = await import('./security/trust/steering.ts')
      serveSteering({ gossip, calls, clock: systemClock }, () => renewer.issuer.material())
    })
    const { dataDirectory } = context.config
    const renewer = new CertificateRenewer({
      ...{ dataDirectory, dataPlane, calls, gossip, clock: systemClock, log: context.log('agent') },
      unusedKeys: unusedClusterKeys(context.config),
      onMaterial: (material) => {
        access.use(material)
        publishCertificate(parts)
        if (ownLimits(material) !== undefined) parts.onGivenTags(fixedTags(material))
      },
      onSeedRole,
      api: () => {
        const { httpBind, apiAliases } = context.config
        return { bind: isUnspecified(httpBind) || isLoopback(httpBind) ? undefined : httpBind, names: apiAliases }
      },
    })
    serveSigningKeys(parts.node, renewer.issuer.files)
    void tellSigningKey(parts.node, access.privateKey)
    context.onStop('trust', () => {
      renewer.close()
      return access.events.close()
    })
    return new AgentTrust(context, parts, renewer)
  }

  /** Loads the tokens while gossip starts, and starts them after it. */
  async startTokens(gossipStart: Promise<{ hasBefore: boolean }>): Promise<void> {
    await (this.#tokens = this.#openTokens(gossipStart))
  }

  async start(material: TrustMaterial): Promise<void> {
    this.renewer.serve()
    this.#parts.gossip.manageKeys(async (operation, key) =>
      (await this.office()).changeKeys(await this.#parts.gossip.ringKeys(), operation, key),
    )
    await this.renewer.start(material)
    publishCertificate(this.#parts)
  }

  /** The tags that a seed has given a limited member since it joined. Errors: overloaded. */
  async givenTags(name: string, member: LimitedMember): ReturnType<Tokens['givenTags']> {
    if (this.#tokens === undefined) throw fail('overloaded', { reason: 'it is starting' })
    return (await this.#tokens).givenTags(name, member)
  }

  /** Errors: overloaded. */
  async office(): Promise<TrustOffice> {
    if (this.#tokens === undefined) throw fail('overloaded', { reason: 'it is starting' })
    const { TrustOffice } = await import('./security/trust/trust-office.ts')
    return new TrustOffice(this.renewer, await this.#tokens, this.#parts.gossip, this.#parts.dataPlane.swarmPort)
  }

  async #openTokens(gossipStart: Promise<{ hasBefore: boolean }>): Promise<Tokens> {
    const { access, dataPlane, gossip, node } = this.#parts
    const { renewer } = this
    const context = this.#context
    const [{ Tokens }, { LiveFleet }, { hasBefore }] = await Promise.all([
      import('./security/trust/tokens.ts'),
      import('./security/trust/live-fleet.ts'),
      gossipStart,
    ])
    const { calls, records } = node
    const { TokenUses } = await import('./security/trust/token-uses.ts')
    const uses = new TokenUses(node)
    access.api.onUse((serial) => void uses.note(serial))
    const fleet = new LiveFleet({ gossip, dataPlane, renewer, calls, clock: systemClock, log: context.log('agent') })
    const tokens = new Tokens(records, renewer.issuer, fleet)
    await tokens.start(context.joined, hasBefore)
    tokens.serve(calls)
    fleet.serve(tokens.names)
    const [{ InventoryKeeper }, { joinedMachines }] = await Promise.all([
      import('./cluster/inventory/inventory-keeper.ts'),
      import('./security/trust/machine-names.ts'),
    ])
    const machines = { joinedMachines: (name?: string) => joinedMachines(records, Date.now(), name), tokenTags: () => tokens.tagsByToken() }
    void context.joined.then(() => new InventoryKeeper({ ...node, ...machines }))
    return tokens
  }
}

function publishCertificate({ gossip, access }: TrustParts): void {
  // If the worker has ended, `onFatal` reports that.
  gossip.publishCertificate(access.expiresAt).catch(() => undefined)
}
