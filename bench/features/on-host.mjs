/** The clients that run on each member of the fleet (bench/remote.mjs): of the agent's API, of Serf's RPC, and the gossip library. */
import { appendFileSync } from 'node:fs'
import { startSerfNode } from 'polycast/gossip/node'
import { RpcClient } from '../../dist/agent/cluster/serf-rpc/testing/rpc-client.js'
import { Random } from '../../dist/core/lib/random.js'
import { FileServer } from '../../dist/test/interop/testing/file-server.js'
import { publishWheel } from '../../dist/test/interop/testing/sample-packages.js'
import { startMinio } from '../wire/servers.mjs'
import { noise } from './inputs.mjs'

export const SERF_RPC_PORT = 7373

let token, packageIndex, serf, node

// ---- the agent's API ----

/** This process starts before the cluster has its token. */
export function useToken(value) {
  token = value
}

export async function api(method, path, body) {
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  const response = await fetch(`http://127.0.0.1:7948${path}`, { method, headers, body: JSON.stringify(body) })
  const answer = await response.text()
  if (!response.ok) throw new Error(`${method} ${path}: ${answer}`)
  return answer === '' ? undefined : JSON.parse(answer)
}

export async function removeContents() {
  for (const { id } of (await api('GET', '/v1/contents')).contents) {
    await api('DELETE', `/v1/contents/${id}?force=true`).catch((error) => {
      // The agent may have dropped it since the list was made.
      if (!error.message.includes('content-not-found')) throw error
    })
  }
}

// ---- servers on this host's loopback ----

/** Gives the origin of an empty index of Python packages. The server ends with this process. */
export async function startPackageIndex() {
  packageIndex = await FileServer.start({ after() {} })
  return packageIndex.origin
}

/** Publishes a wheel for each name and size, and writes the file that it installs to `NAME` in a folder. */
export function publishWheels(sizes, folder) {
  for (const [name, bytes] of Object.entries(sizes)) {
    const data = noise(new Random(name), bytes)
    publishWheel(packageIndex, packageIndex, name, data)
    appendFileSync(`${folder}/${name}`, data)
  }
}

/** Starts MinIO with one object. Gives what `startMinio` does, and the server's pid. */
export async function startS3(source, memory) {
  const processes = []
  return { ...(await startMinio(source, { memory, processes })), pid: processes[0].child.pid }
}

// ---- Serf's RPC ----

export async function openSerf() {
  serf = await RpcClient.open(SERF_RPC_PORT)
}

export async function serfEvents(payloads) {
  for (const payload of payloads) await serf.ask('event', { Name: 'note', Payload: payload, Coalesce: false })
}

/** Gives the first so many answers. The query stays open until its timeout, so each one has a connection of its own. */
export async function serfQuery(payload, members) {
  const client = await RpcClient.open(SERF_RPC_PORT)
  const seq = client.send('query', { Name: 'echo', Payload: payload })
  await client.next()
  const answers = []
  while (answers.length < members) answers.push((await client.record(seq)).Payload)
  client.close()
  return answers
}

// ---- polycast/gossip/node ----

/** Starts a member that does what the fleet's handler does. */
export async function startNode({ key, heard, seed, ...options }) {
  node = await startSerfNode({
    ...options,
    keys: [Buffer.from(key, 'base64')],
    onEvent: ({ payload }) => appendFileSync(heard, `${Buffer.from(payload).toString()}\n`),
    onQuery: ({ payload, respond }) => respond(payload),
  })
  if (seed !== undefined) await node.join(seed)
}

export function nodeMembers() {
  return node.members().length
}

export function nodeEvents(payloads) {
  for (const payload of payloads) node.event('note', Buffer.from(payload))
}

/** Gives the first so many answers, or all that came before the timeout. */
export function nodeQuery(payload, members) {
  const answers = []
  const { promise, resolve, reject } = Promise.withResolvers()
  const onResponse = (_from, answer) => answers.push(Buffer.from(answer).toString()) === members && resolve(answers)
  node.query('echo', Buffer.from(payload), { onResponse }).then(() => resolve(answers), reject)
  return promise
}

export function closeNode() {
  return node.close()
}
