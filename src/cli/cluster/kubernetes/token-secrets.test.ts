import assert from 'node:assert/strict'
import { test } from 'node:test'
import { claimFounding, TokenRenewer, type Secret, type SecretData } from './token-secrets.ts'

const DAY_MS = 86_400_000

/** A secret at the API server. */
class Stored {
  data: SecretData = {}

  read(name: string): Secret {
    const { data } = this
    return {
      name,
      data,
      replace: async (next) => {
        if (this.data !== data) throw new Error('HTTP 409')
        this.data = next
      },
    }
  }
}

function secrets() {
  const [seed, node] = [new Stored(), new Stored()]
  return { seed, node, read: () => ({ seed: seed.read('seeds'), node: node.read('nodes') }) }
}

function clusterOf(authority: string) {
  const state = { authority, now: 0, made: 0, tokens: [] as { id: string; expiresAt: number }[] }
  const renewer = new TokenRenewer({
    authorities: async () => [state.authority],
    tokens: async () => state.tokens,
    async create({ role, group, lifetimeMs }) {
      const id = `${state.authority}${++state.made}`
      state.tokens.push({ id, expiresAt: state.now + lifetimeMs! })
      return { id, token: `${role} of ${group} in ${state.authority}`, authority: state.authority }
    },
  })
  return { state, refresh: (read: Record<'seed' | 'node', Secret>) => renewer.refresh(read, state.now) }
}

test('only one seed may create the cluster, and none once there is a token', async () => {
  const stored = new Stored()
  const [first, second] = [stored.read('s'), stored.read('s')]
  assert.equal(await claimFounding(first, 'a'), true)
  await assert.rejects(claimFounding(second, 'b'), /409/)
  assert.equal(await claimFounding(stored.read('s'), 'b'), false)
  assert.equal(await claimFounding(stored.read('s'), 'a'), true)
  stored.data = { token: 't' }
  assert.equal(await claimFounding(stored.read('s'), 'a'), false)
})

test('tokens are replaced long before they expire, after a removal and after a rotation, and at no other time', async () => {
  const { seed, node, read } = secrets()
  const { state, refresh } = clusterOf('A')
  seed.data = { founder: 'a' }
  assert.deepEqual(await refresh(read()), ['seeds', 'nodes'])
  assert.deepEqual([seed.data, node.data.token], [{ token: 'seed of seeds in A', id: 'A1', authority: 'A' }, 'node of nodes in A'])
  state.now = 9 * DAY_MS
  assert.deepEqual(await refresh(read()), [])
  state.now = 11 * DAY_MS
  assert.deepEqual(await refresh(read()), ['seeds', 'nodes'])
  state.tokens = state.tokens.filter(({ id }) => id !== node.data.id)
  assert.deepEqual(await refresh(read()), ['nodes'])
  Object.assign(state, { authority: 'B', tokens: [] })
  assert.deepEqual(await refresh(read()), ['seeds', 'nodes'])
  assert.equal(node.data.authority, 'B')
})

test('when seeds of two clusters find empty secrets, both secrets go to the same one, and the other seed says so', async () => {
  const { seed, node, read } = secrets()
  const [one, other] = [clusterOf('A'), clusterOf('B')]
  const early = read()
  await one.refresh(read())
  await assert.rejects(other.refresh({ ...read(), seed: early.seed }), /409/)
  await assert.rejects(other.refresh(read()), /has the token of another cluster/)
  assert.deepEqual([seed.data.authority, node.data.authority], ['A', 'A'])
  seed.data = {}
  assert.deepEqual(await other.refresh(read()), ['seeds', 'nodes'])
})
