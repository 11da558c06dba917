// Three members watch each other in one process, in virtual time, until one of them stops: node examples/gossip.mjs
//
// A real driver sends packets over UDP (`composePacket`, `peelPacket`) and streams over TCP. polycast/gossip/node is such a driver.
import { DEFAULT_PACKET_BYTES, encodePacketMessage, GOSSIP_PROFILES, Random, SwimMachine } from 'polycast/gossip'

const STEP_MS = 10
const STOP_AT_MS = 5000
const END_MS = 30_000

const members = ['a', 'b', 'c'].map((node, index) => {
  const endpoint = { address: Uint8Array.of(10, 0, 0, index + 1), port: 7946 }
  const options = {
    ...{ node, endpoint, meta: new Uint8Array(0), versions: [1, 5, 2, 2, 5, 5], profile: GOSSIP_PROFILES.lan, random: new Random(node) },
    ...{ packetBytes: DEFAULT_PACKET_BYTES, messageBytes: (message) => encodePacketMessage(message).length },
  }
  return { node, endpoint, machine: new SwimMachine(options, 0) }
})
const [a, b, c] = members
let running = members
const machineAt = ({ address }) => running.find(({ endpoint }) => endpoint.address[3] === address[3])?.machine
/** Streams that wait for their answer, by the number that the other side knows them under. */
const streams = []

/** Carries out one output of a member's machine. Messages to a member that has stopped are lost. */
function carryOut({ node, endpoint: from, machine }, output, now) {
  switch (output.type) {
    case 'send':
      return machineAt(output.to)?.handle({ type: 'packet', from, messages: output.messages }, now)
    case 'open-stream': {
      const request = streams.push({ opener: machine, stream: output.stream }) - 1
      return machineAt(output.to)?.handle({ type: 'stream-opened', request, from, message: output.message }, now)
    }
    case 'answer': {
      const { opener, stream } = streams[output.request]
      return opener.handle({ type: 'stream-answered', stream, message: output.message }, now)
    }
    case 'joined':
    case 'failed':
      if (node === 'a' && output.member.node !== 'a') process.stdout.write(`a sees: ${output.member.node} ${output.type}\n`)
  }
}

for (const { machine } of [b, c]) machine.handle({ type: 'join', endpoints: [a.endpoint] }, 0)
for (let now = 0; now < END_MS; now += STEP_MS) {
  if (now === STOP_AT_MS) running = [a, b]
  for (const member of running) {
    if (member.machine.nextDeadline() <= now) member.machine.handleTimeout(now)
    for (const output of member.machine.drain()) carryOut(member, output, now)
  }
}
