/**
 * The rules of every call, whether it goes over a link or to this node itself: its timeout, the demands on the called node's certificate,
 * and what the handler learns from the caller's certificate.
 */
import { checkMayAnswer } from '../../../credentials/rights/call-rights.ts'
import { fail } from '../../../../system/errors.ts'
import { onAbort, unlessAborted } from '../../../../system/waiting.ts'
import type { Identity } from '../../../credentials/certificates/material.ts'
import type { Caller, CallOptions } from '../plane-types.ts'

export interface OutgoingCall extends Omit<CallOptions, 'signal'> {
  readonly address: string
  readonly method: string
  readonly params: unknown
}

/** The node that a call has reached. */
export interface CalledNode {
  readonly name: string
  /** The identity in the node's certificate. Set only in a secured cluster. */
  readonly identity: Identity | undefined
  readonly send: (signal: AbortSignal) => Promise<unknown>
}

/** Makes a call to the node that `reach` finds. Errors: member-unreachable, not-a-seed, tag-not-certified, and the node's own. */
export async function makeCall(
  { address, method, timeoutMs, ...demands }: OutgoingCall,
  reach: (signal: AbortSignal) => Promise<CalledNode>,
  signal: AbortSignal | undefined,
): Promise<unknown> {
  const abort = new AbortController()
  const unlisten = onAbort(signal, () => abort.abort(fail('cancelled', { reason: `while ${method} was under way` })))
  let isReached = false
  const timer = setTimeout(() => {
    const reason = `no answer to ${method} within ${timeoutMs} ms`
    abort.abort(fail('member-unreachable', { address, reason, port: isReached ? 'open' : undefined }))
  }, timeoutMs)
  try {
    const { name, identity, send } = await unlessAborted(reach(abort.signal), abort.signal)
    isReached = true
    checkCalled(name, identity, { method, ...demands })
    return await send(abort.signal)
  } finally {
    clearTimeout(timer)
    unlisten()
  }
}

/** Errors: not-a-seed, tag-not-certified, member-limited. */
export function checkCalled(
  name: string,
  identity: Identity | undefined,
  demands: Pick<OutgoingCall, 'method' | 'needsSeedRole' | 'allowedTags'>,
): void {
  checkMayAnswer(name, identity?.memberLimits, demands.method)
  if (demands.needsSeedRole === true && identity?.role !== 'seed') throw fail('not-a-seed', { name, variant: 'call' })
  checkFixedTags(name, identity?.tags, demands.allowedTags)
}

/** A node as the handler of its call sees it. */
export function callerOf(name: string, address: string, identity: Identity | undefined): Caller {
  const { role, tags, memberLimits: limits } = identity ?? {}
  return { name, address, hasSeedRole: role === 'seed' ? true : undefined, fixedTags: tags, limits }
}

/** Refuses a member whose certificate has a tag that a call does not allow. Errors: tag-not-certified. */
export function checkFixedTags(name: string, fixed: Caller['fixedTags'] = {}, allowed: CallOptions['allowedTags'] = {}): void {
  for (const [key, value] of Object.entries(fixed))
    if (Object.hasOwn(allowed, key) && !allowed[key]!.includes(value)) throw fail('tag-not-certified', { name, key, value })
}
