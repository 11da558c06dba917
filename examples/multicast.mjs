// A sender brings 20 blocks to three receivers that each lose 5 % of the datagrams, in virtual time: node examples/multicast.mjs
//
// A real driver sends the datagrams to a multicast group, and seals blocks and control packets with a secret key.
import { randomBytes } from 'node:crypto'
import { loadKernel, MulticastReceiver, MulticastSender, Random, SessionRate } from 'polycast/multicast'

const BLOCKS = 20
const LOSS_SHARE = 0.05
const STEP_MS = 0.5
const NAMES = ['a', 'b', 'c']

const kernel = loadKernel()
const tagKey = new Uint8Array(16)
// This cipher hides nothing.
const cipher = {
  ...{ blockOverheadBytes: 0, sealBlock: (_block, payload) => payload, openBlock: (_block, sealed) => sealed },
  ...{ controlOverheadBytes: 0, sealControl: (_sender, _counter, _header, payload) => payload },
  openControl: (_sender, _counter, _header, sealed) => sealed,
  tagData: (covered) => kernel.sipHash(tagKey, covered),
}
const session = { parameters: { sessionId: '0011223344556677', datagramBytes: 1432, blockSymbols: 64 }, cipher, code: kernel.code }

const sender = new MulticastSender({ ...session, rate: new SessionRate({ mode: 'fair' }, 0) }, 0)
const receivers = NAMES.map((name) => {
  const machine = new MulticastReceiver({ ...session, name, app: new Uint8Array(0), random: new Random(name) }, 0)
  return { name, machine, rightBlocks: 0 }
})
const blocks = Array.from({ length: BLOCKS }, () => randomBytes(sender.maxPayloadBytes))
const waiting = [...blocks]
const network = new Random('network')

function sendToGroup(bytes, now) {
  for (const { machine } of receivers) if (network.float() >= LOSS_SHARE) machine.handle({ type: 'packet', bytes }, now)
}

function giveBlocks(count, now) {
  for (const payload of waiting.splice(0, count)) sender.handle({ type: 'block', payload }, now)
  if (waiting.length === 0) sender.handle({ type: 'end' }, now)
}

sender.handle({ type: 'invited', names: NAMES }, 0)
for (let now = 0; sender.status().phase !== 'over'; now += STEP_MS) {
  sender.handleTimeout(now)
  for (let bytes = sender.nextDatagram(now); bytes !== undefined; bytes = sender.nextDatagram(now)) sendToGroup(bytes, now)
  for (const output of sender.drain()) {
    if (output.type === 'send') sendToGroup(output.bytes, now)
    if (output.type === 'want-blocks') giveBlocks(output.count, now)
  }
  for (const receiver of receivers) {
    receiver.machine.handleTimeout(now)
    for (const output of receiver.machine.drain()) {
      if (output.type === 'send') sender.handle({ type: 'packet', from: receiver.name, bytes: output.bytes }, now)
      if (output.type === 'block' && blocks[output.block].equals(output.payload)) receiver.rightBlocks++
    }
  }
}
for (const { name, rightBlocks } of receivers) process.stdout.write(`${name} has ${rightBlocks} of ${BLOCKS} blocks\n`)
const { sourcePackets, proactivePackets, repairPackets } = sender.status()
process.stdout.write(`${sourcePackets} datagrams of data, ${proactivePackets + repairPackets} of repair\n`)
