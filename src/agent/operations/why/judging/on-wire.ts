import type { Witness } from './evidence.ts'

/** A witness whose counts are of bytes on the wire, like the rates of its links and its limits that they are compared with. */
export function onWire(witness: Witness): Witness {
  const { saved, receivedBytes, multicastBytes, sentBytes, links } = witness
  if (saved === undefined) return witness
  const received = (bytes: number): number => Math.round(bytes * (1 - saved.receivedBytes / Math.max(1, receivedBytes)))
  return {
    ...witness,
    receivedBytes: received(receivedBytes),
    multicastBytes: received(multicastBytes),
    sentBytes: sentBytes - saved.sentBytes,
    links: links.map((link) => ({ ...link, receivedBytes: received(link.receivedBytes) })),
  }
}
