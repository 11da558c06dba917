/**
 * Sends or receives one file with `polycast/multicast` and `node:dgram` alone, as a program that uses the library would.
 *
 *   node bench/multicast/library.mjs send ADDRESS FILE BYTES_PER_SEC NAME…
 *   node bench/multicast/library.mjs receive ADDRESS SENDER NAME FILE PROGRAM ARGUMENT
 *
 * A receiver runs `PROGRAM FILE ARGUMENT` once its file is whole.
 */
import { execFile } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { openSync, readSync, writeSync } from 'node:fs'
import { loadKernel, MulticastReceiver, MulticastSender, Random, SessionRate } from 'polycast/multicast'
import { plainCipher } from './plain-cipher.mjs'

const GROUP = '239.7.7.7'
const [GROUP_PORT, SENDER_PORT] = [7422, 7423]
const SOCKET_BUFFER_BYTES = 4 << 20
const TICK_MS = 1

const kernel = loadKernel()
const parameters = { sessionId: '0011223344556677', datagramBytes: 1472, blockSymbols: 200 }
const session = { parameters, cipher: plainCipher(kernel), code: kernel.code }
const [role, ...args] = process.argv.slice(2)
await { send, receive }[role](...args)

async function send(address, path, bytesPerSec, ...names) {
  const socket = await bound(SENDER_PORT)
  socket.setMulticastInterface(address)
  const rate = new SessionRate({ mode: 'fixed', initialBytesPerSec: Number(bytesPerSec) }, performance.now())
  const machine = new MulticastSender({ ...session, rate }, performance.now())
  const file = openSync(path)
  const giveBlocks = (count, now) => {
    for (let left = count; left > 0; left--) {
      const payload = Buffer.allocUnsafe(machine.maxPayloadBytes)
      const bytes = readSync(file, payload)
      if (bytes === 0) return machine.handle({ type: 'end' }, now)
      machine.handle({ type: 'block', payload: payload.subarray(0, bytes) }, now)
    }
  }
  machine.handle({ type: 'invited', names }, performance.now())
  socket.on('message', (bytes, from) => machine.handle({ type: 'packet', from: from.address, bytes }, performance.now()))
  setInterval(() => {
    const now = performance.now()
    machine.handleTimeout(now)
    for (const output of machine.drain()) {
      if (output.type === 'send') socket.send(output.bytes, GROUP_PORT, GROUP)
      if (output.type === 'want-blocks') giveBlocks(output.count, now)
      if (output.type === 'finished') process.exit()
    }
    // The machine reuses a datagram's bytes, and the socket sends them later.
    for (let bytes; (bytes = machine.nextDatagram(now)) !== undefined;) socket.send(Buffer.from(bytes), GROUP_PORT, GROUP)
  }, TICK_MS)
}

async function receive(address, sender, name, path, program, argument) {
  const socket = await bound(GROUP_PORT)
  socket.addMembership(GROUP, address)
  const file = openSync(path, 'w')
  // The first datagram takes the place of an invitation.
  const [first] = await once(socket, 'message')
  const options = { ...session, name, app: new Uint8Array(0), random: new Random(name), isOrdered: true }
  const machine = new MulticastReceiver(options, performance.now())
  const take = (bytes) => machine.handle({ type: 'packet', bytes }, performance.now())
  take(first)
  socket.on('message', take)
  setInterval(() => {
    machine.handleTimeout(performance.now())
    for (const output of machine.drain()) {
      if (output.type === 'send') socket.send(output.bytes, SENDER_PORT, sender)
      if (output.type === 'block') writeSync(file, output.payload)
      if (output.type === 'complete') execFile(program, [path, argument])
    }
  }, TICK_MS)
}

async function bound(port) {
  const socket = createSocket({ type: 'udp4', recvBufferSize: SOCKET_BUFFER_BYTES, sendBufferSize: SOCKET_BUFFER_BYTES })
  await once(socket.bind(port), 'listening')
  return socket
}
