/**
 * A bare relay. It receives a file over TCP, hashes it with BLAKE3, writes it, and passes it on to the next host while it arrives. It has
 * no protocol, so it shows the least that a byte costs in Node. bench/deliver/bare.mjs runs it.
 *
 *   node bench/peers/relay.mjs HOST PORT FILE BYTES SLAB_BYTES [NEXT_HOST]
 *
 * It is cheap because it moves few, large pieces. The socket reads straight into reused slabs, and each slab takes one hash, one write
 * and one send. The relay prints `done` at the end and keeps running, so that the bench can still read its counts.
 */
import { openSync, writeSync } from 'node:fs'
import { connect, createServer, Socket } from 'node:net'
import { blake3 } from '@napi-rs/blake-hash'

const MAX_SLABS_UNDER_WAY = 16

const [host, port, path, size, slabSize, nextHost] = process.argv.slice(2)
const slabBytes = Number(slabSize)
const file = openSync(path, 'w')
const next = nextHost ? connect({ host: nextHost, port: Number(port), noDelay: true }) : undefined
const free = []
let slab = Buffer.allocUnsafeSlow(slabBytes)
let filled = 0
let written = 0
let underWay = 0
let socket

createServer({ pauseOnConnect: true }, (accepted) => {
  // Only a new Socket takes `onread`, so the accepted one hands its handle over.
  const handle = accepted._handle
  accepted._handle = null
  socket = new Socket({ handle, onread: { buffer: () => slab.subarray(filled), callback: read } })
  socket.resume()
}).listen(Number(port), host)

function read(count) {
  filled += count
  const isLast = written + filled >= Number(size)
  if (filled === slabBytes || isLast) passOn()
  if (isLast) end()
  return true
}

function passOn() {
  const own = slab
  const bytes = slab.subarray(0, filled)
  slab = free.pop() ?? Buffer.allocUnsafeSlow(slabBytes)
  filled = 0
  blake3(bytes)
  writeSync(file, bytes, 0, bytes.length, written)
  written += bytes.length
  if (next === undefined) return void free.push(own)
  if (++underWay > MAX_SLABS_UNDER_WAY) socket.pause()
  next.write(bytes, () => {
    free.push(own)
    if (--underWay < MAX_SLABS_UNDER_WAY / 2) socket.resume()
  })
}

function end() {
  const report = () => process.stdout.write('done\n')
  if (next === undefined) return socket.end(report)
  next.on('close', report)
  next.resume().end()
  socket.end()
}
