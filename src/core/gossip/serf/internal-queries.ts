/**
 * The queries that every member answers by itself: ping, the lookup of a name, and the operations on keys. Their names begin with `_serf_`.
 * docs/specs/04-gossip.md §7.4.
 */
import { equalBytes, utf8Decode } from '../../lib/bytes.ts'
import { isWireError } from '../../wire/wire-error.ts'
import { isKey, Keyring, MAX_KEYS } from '../codec/keyring.ts'
import { decodeSerfMessage, encodeSerfMessage } from '../codec/serf-codec.ts'
import type { ConflictMember, KeyResponse, Query } from '../codec/serf-messages.ts'
import { toBase64 } from './base64.ts'
import { type Queries, INTERNAL_PREFIX } from './queries.ts'
import type { SerfState } from './serf-state.ts'
import type { SerfStatus } from './serf-types.ts'

/** The prefix of Polycast's own queries. Handlers of applications never see them, and members that do not know them ignore them. */
export const OWN_PREFIX: string = `${INTERNAL_PREFIX}polycast_`
export const CONFLICT_QUERY: string = `${INTERNAL_PREFIX}conflict`
/** The queries about keys, by their operation. */
export const KEY_QUERIES: Readonly<Record<KeyOperation | 'list', string>> = {
  install: `${INTERNAL_PREFIX}install-key`,
  use: `${INTERNAL_PREFIX}use-key`,
  remove: `${INTERNAL_PREFIX}remove-key`,
  list: `${INTERNAL_PREFIX}list-keys`,
}

export type KeyOperation = 'install' | 'use' | 'remove'

/** Whether a query holds a key, or asks for the keys. */
export function isKeyQuery({ name }: Pick<Query, 'name'>): boolean {
  return Object.values(KEY_QUERIES).includes(name)
}

const STATUS_NUMBERS: Readonly<Record<SerfStatus, number>> = { alive: 1, leaving: 2, left: 3, failed: 4 }
const NO_VERSIONS = [0, 0, 0, 0, 0, 0] as const

/** Answers an internal query, or ignores it if it is unknown. An answer that is to be signed goes to the caller. */
export function answerInternal(state: SerfState, queries: Queries, request: number, query: Query, deadlineAt: number, now: number): void {
  const payload = answerTo(state, queries, query)
  if (queries.needsProofs(query)) state.emit({ type: 'query', request, query, deadlineAt, internal: { answer: payload } })
  else if (payload === undefined || queries.respond(request, payload, now) !== undefined) queries.ignore(request)
}

function answerTo(state: SerfState, queries: Queries, query: Query): Uint8Array | undefined {
  switch (query.name.slice(INTERNAL_PREFIX.length)) {
    case 'conflict':
      return conflictAnswer(state, query)
    case 'install-key':
      return encodeSerfMessage(changeKey(state, 'install', query.payload))
    case 'use-key':
      return encodeSerfMessage(changeKey(state, 'use', query.payload))
    case 'remove-key':
      return encodeSerfMessage(changeKey(state, 'remove', query.payload))
    case 'list-keys':
      return listKeys(state, queries.payloadRoom(query))
    default:
      // This includes ping, whose ack is the answer.
      return undefined
  }
}

/** Answers with the member that is known by a name. A member does not answer about itself. */
function conflictAnswer({ self, members }: SerfState, { payload }: Query): Uint8Array | undefined {
  const name = utf8Decode(payload)
  if (name === undefined || name === self.name) return undefined
  const entry = members.get(name)
  if (entry === undefined) return encodeSerfMessage({ type: 'conflict-response', member: undefined })
  const { address, port, tags, status, versions } = entry
  const member: ConflictMember = { name, address, port, tags, status: STATUS_NUMBERS[status], versions: versions ?? NO_VERSIONS }
  return encodeSerfMessage({ type: 'conflict-response', member })
}

// ---- keys ----

/** Each changes a ring, or returns the reason why it cannot. */
export const KEY_CHANGES: Readonly<Record<KeyOperation, (keyring: Keyring, key: Uint8Array) => string | undefined>> = {
  install: (keyring, key) => (keyring.add(key) ? undefined : `the key ring holds ${MAX_KEYS} keys already`),
  use: (keyring, key) => (keyring.use(key) ? undefined : 'requested key is not in the keyring'),
  remove: (keyring, key) => (keyring.remove(key) ? undefined : 'removing the primary key is not allowed'),
}

/** Errors use Serf's own texts where it has any, since its tools show them. */
function changeKey(state: SerfState, operation: KeyOperation, payload: Uint8Array): KeyResponse {
  const { keyring, areKeysManaged } = state.options
  if (keyring === undefined) return keyResponse('No keyring to modify (encryption not enabled)')
  const request = decodeSerfMessage(payload)
  if (isWireError(request) || request.type !== 'key-request') return keyResponse('the request for a change of keys cannot be read')
  const { key } = request
  if (!isKey(key)) return keyResponse('key size must be 16, 24 or 32 bytes')
  if (areKeysManaged === true) return keyResponse(confirmChange(keyring, operation, key))
  const problem = KEY_CHANGES[operation](keyring, key)
  if (problem === undefined) state.emit({ type: 'key-change', operation, key })
  return keyResponse(problem)
}

/** Any holder of a key can forge a query. So managed keys are changed by other means, and the query only asks whether that has happened. */
function confirmChange(keyring: Keyring, operation: KeyOperation, key: Uint8Array): string | undefined {
  const tried = new Keyring(keyring.keys)
  const problem = KEY_CHANGES[operation](tried, key)
  if (problem !== undefined || (tried.keys.length === keyring.keys.length && equalBytes(tried.primary, keyring.primary))) return problem
  return 'no seed has told it of this change; run the command at a seed'
}

function keyResponse(problem: string | undefined): KeyResponse {
  return { type: 'key-response', isOk: problem === undefined, message: problem ?? '', keys: [], primaryKey: '' }
}

/** Lists as many keys as fit into one response. */
function listKeys({ options }: SerfState, room: number): Uint8Array {
  const { keyring } = options
  if (keyring === undefined) return encodeSerfMessage(keyResponse('Keyring is empty (encryption not enabled)'))
  const keys = keyring.keys.map(toBase64)
  const primaryKey = toBase64(keyring.primary)
  for (let count = keys.length; ; count--) {
    const message = count === keys.length ? '' : `truncated key list response, showing first ${count} of ${keys.length} keys`
    const bytes = encodeSerfMessage({ type: 'key-response', isOk: true, message, keys: keys.slice(0, count), primaryKey })
    if (bytes.length <= room || count === 0) return bytes
  }
}
