import assert from 'node:assert/strict'
import test from 'node:test'
import { parseUdpAddress, senderFilter, type UdpAddress } from './udp-address.ts'

const input = (address: string): UdpAddress => parseUdpAddress(address, 'input') as UdpAddress

test('senders are named as for ffmpeg and VLC, and others are kept out', () => {
  const passing = (address: string, ...senders: string[]): string[] => senders.filter(senderFilter(input(address)))
  for (const address of ['udp://10.0.0.1@232.1.1.1:5000', 'rtp://@232.1.1.1:5000?sources=10.0.0.3,10.0.0.1', 'udp://:5000?block=10.0.0.2'])
    assert.deepEqual(passing(address, '10.0.0.1', '10.0.0.2', '10.0.0.1'), ['10.0.0.1', '10.0.0.1'], address)
  assert.deepEqual(passing('udp://[FD00:0::1]@[ff3e::1]:5000', 'fd00::2', 'fd00::1'), ['fd00::1'])
  assert.deepEqual(passing('udp://@239.1.1.1:5000', '10.0.0.2'), ['10.0.0.2'])
})

test('a parameter that has no effect is refused, unless it only tunes ffmpeg', () => {
  const refusalOf = (query: string, use: 'input' | 'output'): string | undefined => {
    const address = parseUdpAddress(`udp://239.1.1.1:5000?${query}`, use)
    return typeof address === 'string' ? address : undefined
  }
  for (const use of ['input', 'output'] as const) {
    assert.equal(refusalOf('pkt_size=1316&fifo_size=9&overrun_nonfatal=1&ttl=4&localaddr=10.0.0.5', use), undefined)
    assert.match(refusalOf('source=10.0.0.1&fifo_size=9&timeout=1', use)!, /no effect here: source, timeout\. .* takes localaddr/)
  }
  assert.match(refusalOf('pkt_size=188&sources=camera', 'output')!, /no effect here: pkt_size, sources\./)
})

test('an invalid sender is refused', () => {
  for (const sender of ['', 'camera', '::1'])
    assert.match(parseUdpAddress(`udp://232.1.1.1:5000?sources=${sender}`, 'input') as string, /not an IPv4 address/)
})
