/** Publishers and subscribers of messages for Polycast, nats-server and a bare WebSocket server, which is here, too. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect as connectTcp } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { WebSocket, WebSocketServer } from 'ws'
import { connect } from '../../dist/cli/topics/index.js'
import { credentials } from '../subject.mjs'

export const NATS_PORT = 4222
/** The publisher waits for its server after so many messages. */
export const BURST = 20_000

let topic = 'T'
let payload = Buffer.alloc(24, 'x')
let delivered = 0
let waiting
/** Publishes so many messages. */
let publish

/** Sets the topic and the size of the messages, for the clients that are opened afterwards. */
export function choose(name, payloadBytes) {
  topic = name
  payload = Buffer.alloc(payloadBytes, 'x')
}

function count(messages) {
  delivered += messages
  if (delivered >= waiting?.total) waiting.resolve()
}

/** Waits until the subscribers of this process have got so many more messages together. */
export async function receive(total) {
  if (delivered < total) await new Promise((resolve) => (waiting = { total, resolve }))
  delivered -= total
}

export async function flood(messages) {
  for (let sent = 0; sent < messages; sent += BURST) await publish(Math.min(BURST, messages - sent))
}

/** As `flood`, where the subscribers are in this process: nats-server drops those that fall behind. */
export async function floodAndReceive(messages, subscribers) {
  for (let sent = 0; sent < messages; sent += BURST) await Promise.all([publish(BURST), receive(BURST * subscribers)])
}

/** The times from publishing one message until the last subscriber has it, sorted, ms. */
export async function oneByOne(rounds, subscribers, gapMs) {
  const times = []
  while (times.length < rounds) {
    await sleep(gapMs)
    const begunAt = performance.now()
    await Promise.all([publish(1), receive(subscribers).then(() => times.push(performance.now() - begunAt))])
  }
  return times.toSorted((a, b) => a - b)
}

// ---- Polycast ---------------------------------------------------------------------

/** Each publisher waits for the answer to one message before it sends the next. */
export async function eachAwaited(messages, publishers, api = '127.0.0.1:7948') {
  const all = await Promise.all(Array.from({ length: publishers }, () => connect({ api })))
  let left = messages
  await Promise.all(
    all.map(async (topics) => {
      while (left-- > 0) await topics.publish(topic, payload)
    }),
  )
}

export async function polycast(subscribers, api = '127.0.0.1:7948') {
  const topics = await connect({ api })
  publish = (messages) => {
    for (let left = messages; left > 1; left--) void topics.publish(topic, payload)
    return topics.publish(topic, payload)
  }
  for (let left = subscribers; left > 0; left--) void readInOrder(await topics.subscribe(topic))
}

async function readInOrder(subscriber) {
  let next = 1
  for await (const messages of subscriber.batches()) {
    for (const { seq } of messages) if (seq !== next++) throw new Error(`message ${seq} came in the place of ${next - 1}`)
    count(messages.length)
  }
}

// ---- nats-server --------------------------------------------------------------------

/** Its subscribers only count bytes, which is less work than Polycast's do. */
export async function nats(subscribers, host = '127.0.0.1') {
  const open = async (commands) => {
    const socket = connectTcp({ host, port: NATS_PORT, noDelay: true })
    await once(socket, 'data')
    socket.write(`CONNECT {"verbose":false}\r\n${commands}PING\r\n`)
    await once(socket, 'data')
    return socket
  }
  const sent = `PUB ${topic} ${payload.length}\r\n${payload.toString()}\r\n`
  const burst = Buffer.from(sent.repeat(BURST))
  const publisher = await open('')
  publish = (messages) => new Promise((resolve) => publisher.write(burst.subarray(0, messages * sent.length), resolve))
  const messageBytes = `MSG ${topic} 1 ${payload.length}\r\n${payload.toString()}\r\n`.length
  for (let left = subscribers; left > 0; left--) {
    let rest = 0
    ;(await open(`SUB ${topic} 1\r\n`)).on('data', ({ length }) => {
      count(Math.floor((rest + length) / messageBytes))
      rest = (rest + length) % messageBytes
    })
  }
}

// ---- WebSockets -----------------------------------------------------------------------

export async function webSockets(addresses, isReading = true) {
  for (const address of addresses) {
    const socket = new WebSocket(`ws://${address}/v1/topics/${topic}`, { headers: credentials() })
    await once(socket, 'message')
    if (isReading) socket.on('message', () => count(1))
    else socket.pause()
  }
}

/** Answers each POST with a line to all WebSockets, as long as an agent's. Gives its address. */
export async function bareServer() {
  const line = Buffer.alloc(145, 'x')
  const server = createServer((_, response) => {
    response.setHeader('content-type', 'application/json').end('{}')
    for (const client of sockets.clients) client.send(line, { binary: false })
  })
  const sockets = new WebSocketServer({ server }).on('connection', (client) => client.send('ready'))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `127.0.0.1:${server.address().port}`
}
