/** The rows of events and queries, among the four members and beside four agents of Serf. Both tools encrypt. */
import { randomBytes } from 'node:crypto'
import { readFileSync, watch, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { until } from '../../dist/test/testing/cluster.js'
import { listening, reader, within } from '../bed.mjs'
import { polycast } from '../subject.mjs'
import { MEMBERS } from './fleet.mjs'
import { near, noise, RUNS } from './inputs.mjs'
import { SERF_RPC_PORT } from './on-host.mjs'
import { countOf, secondsOf, sizeOf } from './results.mjs'

export const GOSSIP_ROWS = {
  events: { needs: ['serf'], measure: events },
  'gossip-library': { needs: ['serf'], measure: library },
}

const [SERF_PORT, LIBRARY_PORT] = [7956, 7966]
const KEY = randomBytes(32).toString('base64')
/** Gossip may miss a member, which then gets the event by an exchange of state. Each member begins one every 30 s. */
const HEARD_LIMIT_MS = 70_000
/** Serf gossips at this interval. A random pause before each run keeps the runs from falling in step with it. */
const GOSSIP_INTERVAL_MS = 200
const GOSSIP_RUNS = 5

async function events(row) {
  const { fleet } = row
  const [client] = fleet.clients
  const rpc = await startSerf(fleet)
  await compareWays(row, { by: 'command', counts: [1] }, [commands(fleet, polycast), commands(fleet, ['serf'])])
  const api = {
    tool: 'Polycast',
    async send(payloads) {
      for (const text of payloads) await client.call('api', 'POST', '/v1/events', { name: 'note', text })
    },
    ask: async (text) => (await client.call('api', 'POST', '/v1/queries?reply=end', { name: 'echo', text })).answers.map((one) => one.text),
  }
  await compareWays(row, { by: 'API', counts: [1, near(row.random, 25)] }, [api, rpc])
}

async function library(row) {
  const { fleet } = row
  const [client] = fleet.clients
  const rpc = await startSerf(fleet)
  for (const k of MEMBERS) {
    const seed = k === 0 ? undefined : `${fleet.address(0)}:${LIBRARY_PORT}`
    await fleet.clients[k].call('startNode', {
      name: `h${k}`,
      bind: fleet.address(k),
      port: LIBRARY_PORT,
      key: KEY,
      heard: heardAt(fleet, k),
      seed,
    })
  }
  for (const one of fleet.clients)
    await until('the library knows all members', async () => (await one.call('nodeMembers')) === MEMBERS.length)
  const node = {
    tool: 'Polycast',
    send: (payloads) => client.call('nodeEvents', payloads),
    ask: (text) => client.call('nodeQuery', text, MEMBERS.length),
  }
  await compareWays(row, { by: 'gossip library', counts: [1, near(row.random, 25)] }, [node, rpc])
  for (const one of fleet.clients) await one.call('closeNode')
}

/** Each of the two ways names its `tool`. It can `send` events with some payloads, and `ask` a query, which gives the answers. */
async function compareWays({ fleet, random, compare }, { by, counts }, ways) {
  const bytes = near(random, 200)
  const payload = () => noise(random, bytes).toString('hex').slice(0, bytes)
  const sides = (measure) => ways.map((way) => () => sleep(random.below(GOSSIP_INTERVAL_MS)).then(() => measure(way)))
  for (const count of counts) {
    const line = { feature: 'events', by, input: `${countOf(count, 'event')} of ${sizeOf(bytes)}`, peer: 'Serf' }
    for (let run = 0; run < (count === 1 ? GOSSIP_RUNS : RUNS.large); run++)
      await compare(line, ...sides((way) => untilHeard(fleet, way, Array.from({ length: count }, payload))))
  }
  for (let run = 0; run < GOSSIP_RUNS; run++)
    await compare({ feature: 'query', by, input: sizeOf(bytes), peer: 'Serf' }, ...sides((way) => untilAnswered(way, payload())))
}

/** The seconds until the handler of every member has noted all payloads. */
async function untilHeard(fleet, way, payloads) {
  const heard = MEMBERS.map((k) => {
    const file = heardAt(fleet, k)
    writeFileSync(file, '')
    const { promise, resolve } = Promise.withResolvers()
    const watcher = watch(file, () => {
      const lines = readFileSync(file, 'utf8').split('\n')
      if (payloads.every((payload) => lines.includes(payload))) resolve()
    })
    return promise.finally(() => watcher.close())
  })
  const all = secondsOf(() => within(HEARD_LIMIT_MS, `not all members heard all events of ${way.tool}`, Promise.all(heard)))
  const [seconds] = await Promise.all([all, way.send(payloads)])
  return seconds
}

function untilAnswered(way, payload) {
  return secondsOf(async () => {
    const answers = await way.ask(payload)
    if (answers.filter((answer) => answer.includes(payload)).length !== MEMBERS.length) throw new Error(`wrong answers: ${answers.join()}`)
  })
}

function heardAt(fleet, k) {
  return join(fleet.home(k), 'heard')
}

/** `serf query` runs until its timeout, so a query counts as done when the command has printed all answers. */
function commands(fleet, program) {
  return {
    tool: program[0] === 'serf' ? 'Serf' : 'Polycast',
    send: ([payload]) => fleet.run(0, `${program[0] === 'serf' ? 'serf event -coalesce=false' : 'polycast event'} note ${payload}`),
    async ask(payload) {
      const answers = []
      const { stdout } = fleet.start(0, [...program, 'query', 'echo', payload], { stdio: ['ignore', 'pipe', 'inherit'] })
      for await (const line of reader(stdout)) if (line.includes(payload) && answers.push(line) === MEMBERS.length) break
      return answers
    },
  }
}

/** Starts Serf on the members, and gives the way through its RPC. */
async function startSerf(fleet) {
  for (const k of MEMBERS) {
    const joining = k === 0 ? [] : [`-join=${fleet.address(0)}:${SERF_PORT}`]
    const flags = [`-node=h${k}`, `-bind=${fleet.address(k)}:${SERF_PORT}`, `-encrypt=${KEY}`, `-event-handler=user,query=${fleet.handler}`]
    await listening(fleet.start(k, ['serf', 'agent', ...flags, ...joining]), SERF_RPC_PORT)
  }
  for (const k of MEMBERS)
    await until('Serf knows all members', async () => (await fleet.run(k, 'serf members')).match(/alive/g).length === MEMBERS.length)
  const [client] = fleet.clients
  await client.call('openSerf')
  return {
    tool: 'Serf',
    send: (payloads) => client.call('serfEvents', payloads),
    ask: (payload) => client.call('serfQuery', payload, MEMBERS.length),
  }
}
